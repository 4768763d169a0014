"""Prints how many milliseconds kazoo's TreeCache needs to load a tree, and the number of znodes.

Arguments: CONNECT ROOT
"""

import sys
import threading
import time

from kazoo.client import KazooClient
from kazoo.recipe.cache import TreeCache, TreeEvent


def size(cache, path):
    children = cache.get_children(path, default=())
    return 1 + sum(size(cache, f"{path}/{child}") for child in children)


def main(connect, root):
    client = KazooClient(hosts=connect)
    client.start()
    initialised = threading.Event()

    def listen(event):
        if event.event_type == TreeEvent.INITIALIZED:
            initialised.set()

    cache = TreeCache(client, root)
    cache.listen(listen)
    start = time.monotonic()
    cache.start()
    initialised.wait()
    took = (time.monotonic() - start) * 1000
    print(took, size(cache, root), flush=True)
    # Don't close the cache: that takes as long as loading it.


main(*sys.argv[1:])
