"""A client that takes turns at a lock for ever, survives faults, and logs each turn."""

import random
import threading
import time

from kazoo.client import KazooClient
from kazoo.security import CREATOR_ALL_ACL

TURNS = []


def now_ms():
    return int(time.time() * 1000)


def start(command):
    threading.Thread(target=work, args=(command,), daemon=True).start()


def work(command):
    holds = random.Random(command["seed"])
    while True:
        zk = KazooClient(
            hosts=command["server"],
            timeout=10,
            auth_data=[("digest", command["login"])],
            default_acl=CREATOR_ALL_ACL if command["private"] else None,
            connection_retry={"max_tries": -1, "max_delay": 0.5},
        )
        try:
            zk.start()
            while True:
                take_turn(zk, command, holds.randint(*command["hold_ms"]))
        except Exception:
            # The end of the session removes a znode that may be left.
            zk.stop()
            zk.close()


def take_turn(zk, command, hold_ms):
    lock = zk.Lock(command["path"], command["client"])
    if not lock.acquire(timeout=60):
        raise TimeoutError
    turn = {"lock": lock.path, "name": lock.node, "acquired_ms": now_ms(), "confirmed_ms": None, "released_ms": None}
    TURNS.append(turn)
    time.sleep(hold_ms / 1000)

    asked = now_ms()
    zk.sync(lock.path)
    if zk.exists(lock.path + "/" + lock.node):
        turn["confirmed_ms"] = asked

    lock.release()
    turn["released_ms"] = now_ms()
