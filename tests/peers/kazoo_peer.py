"""Executes commands with kazoo. They are documented in harness/peers.rs."""

import json
import logging
import os
import sys
import threading
import time

from kazoo.client import KazooClient

import kazoo_traffic
import kazoo_trees
import kazoo_worker
from kazoo_recipes import KINDS, SETTLED

logging.disable(logging.CRITICAL)
CONNECT = sys.argv[1]
OUTPUT = threading.Lock()
CLIENTS = {}
OBJECTS = {}


def session(zk):
    number = zk.client_id[0] if zk.client_id else 0
    return "0x%016x" % (number & (2**64 - 1))


def report(recipe):
    return {
        "client": recipe.client,
        "session": session(recipe.zk),
        "kind": recipe.kind,
        "path": recipe.path,
        "state": recipe.state,
        "holds": recipe.holds(),
        "error": recipe.error,
    }


def execute(command):
    verb = command["do"]
    if verb == "hello":
        return {}
    if verb == "client":
        auth = [("digest", command["digest"])] if "digest" in command else None
        zk = KazooClient(hosts=CONNECT, timeout=command.get("timeout", 10.0), auth_data=auth)
        zk.start(timeout=15)
        CLIENTS[command["client"]] = zk
        return {"session": session(zk)}
    if verb == "socket":
        # The addresses of the client and of its server.
        sock = CLIENTS[command["client"]]._connection._socket
        return {"own": list(sock.getsockname()[:2]), "server": list(sock.getpeername()[:2])}
    if verb == "end":
        for name in [name for name, recipe in OBJECTS.items() if recipe.client == command["client"]]:
            del OBJECTS[name]
        zk = CLIENTS.pop(command["client"])
        zk.stop()
        zk.close()
        return {}
    if verb == "create":
        client = command["client"]
        OBJECTS[command["object"]] = KINDS[command["kind"]](CLIENTS[client], client, command)
        return {}
    if verb == "read_tree":
        return {"znodes": kazoo_trees.read(CLIENTS[command["client"]], command["path"])}
    if verb == "write_tree":
        kazoo_trees.write(CLIENTS[command["client"]], command["path"], command["znodes"])
        return {}
    if verb == "watch":
        zk = CLIENTS[command["client"]]
        for result in [zk.exists_async(path, watch=lambda event: None) for path in command["paths"]]:
            result.get(60)
        return {}
    if verb == "work":
        kazoo_worker.start(command)
        return {}
    if verb == "log":
        return {"turns": list(kazoo_worker.TURNS)}
    if verb == "start_traffic":
        kazoo_traffic.RUNNING[command["path"]] = kazoo_traffic.Traffic(CONNECT, command["path"])
        return {}
    if verb == "stop_traffic":
        return kazoo_traffic.RUNNING.pop(command["path"]).stop()
    if verb == "settle":
        SETTLED.set()
        return {}
    if verb == "report":
        return {"objects": {name: report(recipe) for name, recipe in list(OBJECTS.items()) if recipe.reported}}
    recipe = OBJECTS[command["object"]]
    if verb == "describe":
        return recipe.describe()
    if verb == "acquire":
        recipe.acquire()
        return {}
    if verb == "try":
        return {"acquired": recipe.try_once()}
    if verb == "turns":
        SETTLED.clear()
        recipe.turns(command["hold_ms"] / 1000, command["rest_ms"] / 1000)
        return {}
    if verb == "release":
        return {"released": recipe.release()}
    if verb == "close":
        recipe.close()
        return {}
    if verb == "open":
        return {"opened": recipe.open()}
    if verb == "add":
        recipe.add(command["amount"])
        return {}
    if verb == "put":
        recipe.put(command["data"].encode(), command.get("priority", 100))
        return {}
    if verb == "put_all":
        recipe.inner.put_all([data.encode() for data in command["data"]], command.get("priority", 100))
        return {}
    if verb == "take":
        data = recipe.take(command.get("timeout", 5))
        return {"data": None if data is None else data.decode()}
    if verb == "finish":
        return {"finished": recipe.finish()}
    if verb == "give_back":
        return {"given_back": recipe.give_back()}
    if verb == "length":
        return {"length": recipe.describe()["length"]}
    raise ValueError("unknown command: " + verb)


def respond(command):
    try:
        reply = execute(command)
    except Exception as error:
        reply = {"error": "%s: %s" % (type(error).__name__, error)}
    reply["id"] = command["id"]
    with OUTPUT:
        print(json.dumps(reply), flush=True)


# Use a thread for each command, because some of them wait.
for line in sys.stdin:
    threading.Thread(target=respond, args=(json.loads(line),), daemon=True).start()
for zk in list(CLIENTS.values()):
    threading.Thread(target=zk.stop, daemon=True).start()
time.sleep(0.3)
os._exit(0)
