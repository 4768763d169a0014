"""Clients of aiozk, each with a session of its own. Reads one JSON command per line, and answers each with one line.

  join   path, name     joins a party
  enter  path, count    starts to enter a double barrier for `count` participants
  hello                 does nothing

Each answer has `entered`, the number of clients that have passed a barrier.
"""

import asyncio
import json
import os
import sys

from aiozk import ZKClient


async def connect():
    client = ZKClient(sys.argv[1])
    await client.start()
    return client


async def main():
    parties = []
    entries = []

    while line := await asyncio.to_thread(sys.stdin.readline):
        command = json.loads(line)
        if command["do"] == "join":
            client = await connect()
            parties.append(client.recipes.Party(command["path"], command["name"]))
            await parties[-1].join()
        elif command["do"] == "enter":
            client = await connect()
            barrier = client.recipes.DoubleBarrier(command["path"], command["count"])
            entries.append(asyncio.create_task(barrier.enter()))

        entered = sum(entry.done() and not entry.exception() for entry in entries)
        print(json.dumps({"id": command["id"], "entered": entered}), flush=True)
    os._exit(0)


asyncio.run(main())
