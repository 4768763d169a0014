"""The kazoo clients of Zooscope's demo, each with a session of its own.

Arguments: the connect string of each host, separated by spaces; the seconds between two deadlocks; and the seconds for which a fixed
fault stays away. The lines `hang` and `deadlock` on its standard input begin these faults, and it exits when that is closed. It writes
one JSON object per event to the standard output.
"""

import contextlib
import itertools
import json
import logging
import math
import os
import random
import sys
import threading
import time

from kazoo.client import KazooClient
from kazoo.exceptions import KazooException, LockTimeout, NoNodeError
from kazoo.handlers.threading import KazooTimeoutError
from kazoo.recipe.election import Election
from kazoo.recipe.lock import Lock, ReadLock, Semaphore, WriteLock
from kazoo.recipe.queue import LockingQueue, Queue

logging.disable(logging.CRITICAL)
HOSTS = itertools.cycle(sys.argv[1].split())
DEADLOCK_PERIOD = float(sys.argv[2])
FIX_DURATION = float(sys.argv[3])
MAX_DEPTH = 200
CLIENTS = []
next_hang = math.inf
next_deadlock = math.inf


class Client:
    def __init__(self, name, connect):
        self.name = name
        self.zk = KazooClient(hosts=connect, timeout=10)
        self.zk.start(timeout=30)
        CLIENTS.append(self.zk)

    def report(self, event, **about):
        session = self.zk.client_id[0] if self.zk.client_id else 0
        line = {"client": self.name, "event": event, **about, "session": "0x%016x" % (session & (2**64 - 1))}
        line["at_ms"] = int(time.time() * 1000)
        # A single write keeps the lines of several clients apart.
        sys.stdout.write(json.dumps(line) + "\n")

    def lock_node(self, lock):
        return lock.path + "/" + lock.node if getattr(lock, "node", None) else None


def end(zk):
    """Closes a session."""
    if zk in CLIENTS:
        CLIENTS.remove(zk)
    try:
        zk.stop()
        zk.close()
    except Exception:  # The session has already ended.
        pass


def spawn(name, behavior):
    """Runs a client on the next host, in a thread. After an error it gets a new session and runs again."""
    connect = next(HOSTS)

    def run():
        while True:
            client = None
            try:
                client = Client(name, connect)
                while True:
                    behavior(client)
            except (KazooException, KazooTimeoutError, OSError, RuntimeError):
                pass
            except Exception as error:  # The demo continues.
                print(f"{name}: {error!r}", file=sys.stderr, flush=True)
            if client is not None:
                end(client.zk)
            time.sleep(1)

    threading.Thread(target=run, name=name, daemon=True).start()


def turns(make, path, hold, pause):
    """Acquires a lock, holds it, releases it, and pauses."""

    def behavior(client):
        lock = make(client.zk, path, client.name)
        client.report("waits", lock=path)
        lock.acquire()
        node = client.lock_node(lock)
        client.report("acquired", lock=path, node=node)
        time.sleep(hold)
        # The library does not notice that its znode was deleted.
        lost = node is not None and client.zk.exists(node) is None
        lock.release()
        client.report("lost" if lost else "released", lock=path, node=node)
        time.sleep(pause)

    return behavior


def lease(path, hold, pause):
    def behavior(client):
        semaphore = Semaphore(client.zk, path, identifier=client.name, max_leases=2)
        client.report("waits", lock=path)
        semaphore.acquire()
        client.report("acquired", lock=path, node=semaphore.create_path)
        time.sleep(hold)
        semaphore.release()
        client.report("released", lock=path, node=semaphore.create_path)
        time.sleep(pause)

    return behavior


def candidate(path, term):
    def behavior(client):
        election = Election(client.zk, path, identifier=client.name)

        def lead():
            client.report("acquired", lock=path, node=client.lock_node(election.lock))
            time.sleep(term)
            client.report("released", lock=path)

        client.report("waits", lock=path)
        election.run(lead)
        time.sleep(1)

    return behavior


def producer(path, interval, priority):
    def behavior(client):
        queue = Queue(client.zk, path)
        number = last_depth = slow_until = 0
        while True:
            # Consumers take at most two items in one interval, so the user has deleted the others.
            depth = len(queue)
            if depth < last_depth - 2:
                slow_until = time.monotonic() + FIX_DURATION
            last_depth = depth

            number += 1
            if depth < MAX_DEPTH:
                data = json.dumps({"number": number, "from": client.name}).encode()
                queue.put(data, priority=priority(number))
                client.report("enqueued", queue=path)
            time.sleep(interval * 1.5 if time.monotonic() < slow_until else interval)

    return behavior


def queue_consumer(path, work):
    def behavior(client):
        queue = Queue(client.zk, path)
        if queue.get() is None:
            time.sleep(0.5)
            return
        client.report("took", queue=path)
        time.sleep(work)
        client.report("finished", queue=path)

    return behavior


def gallery(path, interval):
    def behavior(client):
        queue = LockingQueue(client.zk, path)
        for number in itertools.count(1):
            if len(queue) < MAX_DEPTH:
                product = random.choice(["chair", "lamp", "shoe", "vase"])
                queue.put(json.dumps({"image": f"{product}-{number:04}.jpg", "width": 320}).encode())
                client.report("enqueued", queue=path)
            time.sleep(interval)

    return behavior


def postpone_hang(seconds):
    global next_hang
    next_hang = time.monotonic() + seconds


def thumbnailer(path, work, may_hang):
    def hang(queue):
        """Keeps the item until the user takes it away."""
        try:
            # kazoo raises an error unless another consumer has taken the item meanwhile.
            with contextlib.suppress(NoNodeError):
                while queue.holds_lock():
                    time.sleep(2)
        finally:
            postpone_hang(FIX_DURATION)

    def behavior(client):
        queue = LockingQueue(client.zk, path)
        # kazoo writes this into each claim. By default it is a random UUID.
        queue.id = client.name.encode()
        if queue.get(timeout=5) is None:
            return

        client.report("took", queue=path)
        if may_hang and time.monotonic() >= next_hang:
            hang(queue)
            client.report("lost", queue=path)
        else:
            time.sleep(work * random.triangular(0.5, 1.5))
            client.report("finished" if queue.consume() else "failed", queue=path)

    return behavior


def postpone_deadlock(seconds):
    global next_deadlock
    next_deadlock = time.monotonic() + seconds


# The two transfers lock the accounts in opposite orders. They deadlock only if they start together.
ONE_TRANSFER = threading.Lock()
BOTH_TRANSFERS = threading.Barrier(2, action=lambda: postpone_deadlock(DEADLOCK_PERIOD))


def transfer(first, second, timeout):
    """Holds one lock and acquires the other, or gives up after the timeout."""

    def lock_both(client, work):
        mine, other = Lock(client.zk, first, client.name), Lock(client.zk, second, client.name)
        client.report("waits", lock=first)
        with mine:
            client.report("acquired", lock=first, node=client.lock_node(mine))
            time.sleep(work)
            client.report("waits", lock=second)
            try:
                other.acquire(timeout=timeout)
                client.report("acquired", lock=second, node=client.lock_node(other))
                time.sleep(1)
                other.release()
                client.report("released", lock=second)
            except LockTimeout:
                client.report("gave_up", lock=second)
            lost = client.zk.exists(client.lock_node(mine)) is None
        client.report("lost" if lost else "released", lock=first)
        return lost

    def behavior(client):
        if time.monotonic() < next_deadlock:
            with ONE_TRANSFER:
                lock_both(client, 0.5)
        else:
            BOTH_TRANSFERS.wait()
            if lock_both(client, 2):
                postpone_deadlock(FIX_DURATION)
        time.sleep(4)

    return behavior


def main():
    lock = lambda zk, path, name: Lock(zk, path, name)
    read = lambda zk, path, name: ReadLock(zk, path, name)
    write = lambda zk, path, name: WriteLock(zk, path, name)
    for number in range(1, 5):
        spawn(f"inventory-{number:02}", turns(lock, "/app/locks/inventory", 5, 1))
    for number in range(1, 4):
        spawn(f"catalog-reader-{number:02}", turns(read, "/app/rw/catalog", 12 + number, 3))
    spawn("catalog-writer-01", turns(write, "/app/rw/catalog", 8, 20))
    for number in range(1, 6):
        spawn(f"uploader-{number:02}", lease("/app/semaphores/uploads", 10 + number, 1))
    for number in range(1, 4):
        spawn(f"leader-candidate-{number:02}", candidate("/app/election/leader", 120))
    spawn("mailer-front", producer("/jobs/mail", 1.0, lambda number: 10 if number % 10 == 0 else 100))
    spawn("mailer-01", queue_consumer("/jobs/mail", 1.1))
    # Three consumers keep up with the gallery, and two do not.
    spawn("gallery", gallery("/jobs/thumbs", 0.7))
    for number in range(1, 4):
        spawn(f"thumbnailer-{number:02}", thumbnailer("/jobs/thumbs", 1.8, may_hang=number == 3))
    # The first transfer gives up after two thirds of the period, which resolves the deadlock until the next period.
    spawn("transfer-01", transfer("/app/locks/account-a", "/app/locks/account-b", DEADLOCK_PERIOD * 2 / 3))
    spawn("transfer-02", transfer("/app/locks/account-b", "/app/locks/account-a", DEADLOCK_PERIOD))

    # The demo closes this pipe when it stops.
    faults = {"hang": postpone_hang, "deadlock": postpone_deadlock}
    for line in sys.stdin:
        faults[line.strip()](0)

    endings = [threading.Thread(target=end, args=(zk,), daemon=True) for zk in list(CLIENTS)]
    for ending in endings:
        ending.start()
    limit = time.monotonic() + 2
    for ending in endings:
        ending.join(max(0, limit - time.monotonic()))
    os._exit(0)


main()
