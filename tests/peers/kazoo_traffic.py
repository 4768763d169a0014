"""A producer and a consumer of a LockingQueue that survive lost connections, and log what ZooKeeper has confirmed."""

from __future__ import annotations

import itertools
import threading
from collections.abc import Callable
from typing import Any

from kazoo.client import KazooClient
from kazoo.exceptions import (
    ConnectionLoss,
    KazooException,
    NodeExistsError,
    NoNodeError,
)

PUT_INTERVAL = 0.03
WORK_TIME = 0.06
RUNNING: dict[str, Traffic] = {}


class Traffic:
    def __init__(self, connect: str, path: str) -> None:
        self.connect = connect
        self.path = path
        self.is_over = threading.Event()
        self.log: dict[str, list[str]] = {"added": [], "unsure": [], "blocked": [], "consumed": [], "errors": []}
        self.threads = [threading.Thread(target=self.run, args=(work,), daemon=True) for work in (self.produce, self.consume)]
        for thread in self.threads:
            thread.start()

    def stop(self) -> dict[str, list[str]]:
        self.is_over.set()
        for thread in self.threads:
            thread.join()
        return self.log

    def run(self, work: Callable[[Any], None]) -> None:
        retry = {"max_tries": -1, "max_delay": 0.5}
        client = KazooClient(hosts=self.connect, timeout=60, connection_retry=retry, command_retry=retry)
        try:
            client.start(60)
            work(client)
        except Exception as error:
            self.log["errors"].append(repr(error))
            raise
        finally:
            client.stop()

    def queue(self, client: Any) -> Any:
        # A client that has used the queue before does not create its directories again.
        queue = client.LockingQueue(self.path)
        queue.ensured_path = True
        return queue

    def produce(self, client: Any) -> None:
        queue = self.queue(client)
        for number in itertools.count():
            if self.is_over.wait(PUT_INTERVAL):
                return

            item = f"new {number}"
            try:
                queue.put(item.encode())
                self.log["added"].append(item)
            except ConnectionLoss:
                self.log["unsure"].append(item)
            except NodeExistsError:
                self.log["blocked"].append(item)
            except NoNodeError:
                pass

    def consume(self, client: Any) -> None:
        # The watch of a get() that has failed stays active, and would claim an item that no caller receives.
        list_children = client.get_children
        client.get_children = lambda path, _watch=None: list_children(path)

        while not self.is_over.wait(WORK_TIME):
            queue = self.queue(client)
            try:
                # A claim can remain from a request whose reply was lost.
                for claim in list_children(f"{self.path}/taken"):
                    client.delete(f"{self.path}/taken/{claim}")

                item = queue.get(timeout=0)
                if item is not None and queue.consume():
                    self.log["consumed"].append(item.decode())
            except KazooException:
                client.retry(client.sync, self.path)
                element = queue.processing_element
                if element is not None and not client.retry(client.exists, f"{self.path}/entries/{element[0]}"):
                    self.log["consumed"].append(element[1].decode())
