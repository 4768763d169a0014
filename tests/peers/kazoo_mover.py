"""Moves the first items of a queue as an operator's script would, and prints the seconds that the moves took.

Arguments: CONNECT QUEUE TARGET COUNT
"""

import sys
import time

from kazoo.client import KazooClient


def main(connect: str, queue: str, target: str, count: str) -> None:
    client = KazooClient(hosts=connect, timeout=60)
    client.start()
    client.ensure_path(target)
    names = sorted(client.get_children(queue))[: int(count)]

    start = time.monotonic()
    for name in names:
        data, stat = client.get(f"{queue}/{name}")
        transaction = client.transaction()
        transaction.delete(f"{queue}/{name}", stat.version)
        transaction.create(f"{target}/{name}", data)
        transaction.commit()
    print(time.monotonic() - start)

    client.stop()


main(*sys.argv[1:])
