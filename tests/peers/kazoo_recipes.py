"""kazoo's recipes with a common interface."""

import datetime
import threading
import time

from kazoo.exceptions import CancelledError
from kazoo.recipe.barrier import Barrier, DoubleBarrier
from kazoo.recipe.counter import Counter
from kazoo.recipe.election import Election
from kazoo.recipe.lease import MultiNonBlockingLease, NonBlockingLease
from kazoo.recipe.lock import Lock, ReadLock, Semaphore, WriteLock
from kazoo.recipe.partitioner import SetPartitioner
from kazoo.recipe.party import Party, ShallowParty
from kazoo.recipe.queue import LockingQueue, Queue

# When set, objects that take turns keep their current state.
SETTLED = threading.Event()


class Recipe:
    """One object of a client."""

    # Whether it is listed in reports.
    reported = True

    def __init__(self, zk, client, command):
        self.zk, self.client, self.kind, self.path = zk, client, command["kind"], command["path"]
        self.identifier = command.get("identifier", client)
        self.state, self.error = "idle", None
        self.build(command)

    def build(self, command):
        raise NotImplementedError

    def holds(self):
        """Whether the library reports that it holds. None if it cannot tell."""
        return None

    def describe(self):
        """What the library reports about all participants."""
        return {}

    def acquire(self):
        raise NotImplementedError

    def release(self):
        raise NotImplementedError

    def run_in_background(self, state, work):
        # Set the state before the thread starts, so that a following report does not return the old one.
        self.state = state
        threading.Thread(target=self.record_error, args=(work,), daemon=True).start()

    def record_error(self, work):
        try:
            work()
        except Exception as error:
            self.error = "%s: %s" % (type(error).__name__, error)
            self.state = "idle"


class PersistentSemaphore(Semaphore):
    """A semaphore whose leases outlive their client, like in Salt's zk_concurrency."""

    def _get_lease(self, data=None):
        leases = self.client.get_children(self.path, self._watch_lease_change)
        if len(leases) < self.max_leases:
            self.client.create(self.create_path, self.data, ephemeral=False)
            self.is_acquired = True
        return self.is_acquired


class HandWrittenLock:
    """The lock of ZooKeeper's documentation, with znode names that no library uses."""

    def __init__(self, zk, path, identifier):
        self.zk, self.path, self.identifier = zk, path, identifier
        self.node, self.is_acquired = None, False

    def contenders(self):
        names = sorted(self.zk.get_children(self.path), key=lambda name: name[-10:])
        return [self.zk.get(self.path + "/" + name)[0].decode() for name in names]

    def acquire(self):
        self.zk.ensure_path(self.path)
        path = self.path + "/ticket:"
        self.node = self.zk.create(path, self.identifier.encode(), ephemeral=True, sequence=True).rsplit("/", 1)[1]
        while not self.is_acquired:
            names = sorted(self.zk.get_children(self.path), key=lambda name: name[-10:])
            index = names.index(self.node)
            if index == 0:
                self.is_acquired = True
                return
            deleted = threading.Event()
            if self.zk.exists(self.path + "/" + names[index - 1], watch=lambda _: deleted.set()):
                deleted.wait()

    def release(self):
        self.is_acquired = False
        self.zk.delete(self.path + "/" + self.node)
        return True


class Contender(Recipe):
    """A lock or a semaphore, with the thread that acquires it."""

    LOCKS = {"Lock": Lock, "ReadLock": ReadLock, "WriteLock": WriteLock}
    SEMAPHORES = {"Semaphore": Semaphore, "PersistentSemaphore": PersistentSemaphore}

    def build(self, command):
        self.options = {}
        if self.kind in self.SEMAPHORES:
            semaphore = self.SEMAPHORES[self.kind]
            self.inner = semaphore(self.zk, self.path, self.identifier, max_leases=command.get("leases", 1))
        elif self.kind == "HandWrittenLock":
            self.inner = HandWrittenLock(self.zk, self.path, self.identifier)
        else:
            self.inner = self.LOCKS[self.kind](self.zk, self.path, self.identifier)
            self.options = {"ephemeral": command.get("ephemeral", True), "timeout": command.get("timeout")}

    def holds(self):
        return bool(self.inner.is_acquired)

    def describe(self):
        if self.kind in self.SEMAPHORES:
            return {"holders": self.inner.lease_holders(), "waiters": self.inner.client.Lock(self.inner.lock_path).contenders()}
        return {"contenders": self.inner.contenders()}

    def acquire(self):
        def work():
            self.inner.acquire(**self.options)
            self.state = "holding"

        self.run_in_background("waiting", work)

    def release(self):
        result = self.inner.release()
        self.state = "idle"
        return result

    def try_once(self):
        return self.inner.acquire(blocking=False)

    def turns(self, hold, rest):
        def work():
            while not SETTLED.is_set():
                self.state = "waiting"
                self.inner.acquire(**self.options)
                self.state = "holding"
                SETTLED.wait(hold)
                # After the command `settle`, keep holding the lock.
                if SETTLED.is_set():
                    return
                self.inner.release()
                self.state = "idle"
                SETTLED.wait(rest)

        self.run_in_background("waiting", work)


class Takeover(Recipe):
    """An election with the znodes of kazoo's Lock, in which the newest candidate wins."""

    def build(self, command):
        self.inner = Lock(self.zk, self.path, self.identifier)

    def acquire(self):
        self.zk.ensure_path(self.path)
        self.node = self.zk.create(self.inner.create_path, self.inner.data, ephemeral=True, sequence=True)
        self.update()

    def newer_names(self, watch=None):
        names = self.zk.get_children(self.path, watch)
        return sorted((name for name in names if name[-10:] > self.node[-10:]), key=lambda name: name[-10:])

    def update(self, event=None):
        while self.node:
            newer_names = self.newer_names()
            if newer_names and self.zk.exists(self.path + "/" + newer_names[0], self.update):
                self.state = "waiting"
                return
            if not newer_names and not self.newer_names(self.update):
                self.state = "holding"
                return

    def release(self):
        node, self.node, self.state = self.node, None, "idle"
        self.zk.delete(node)
        return True


class Candidate(Recipe):
    """An election. The leader leads until `release`."""

    def build(self, command):
        self.inner = Election(self.zk, self.path, self.identifier)
        self.done, self.stopped = threading.Event(), threading.Event()

    def holds(self):
        return bool(self.inner.lock.is_acquired)

    def describe(self):
        return {"contenders": self.inner.contenders()}

    def acquire(self):
        def leader():
            self.state = "holding"
            self.done.wait()

        def work():
            try:
                self.inner.run(leader)
            except CancelledError:
                pass
            self.state = "idle"
            self.stopped.set()

        self.done.clear()
        self.stopped.clear()
        self.run_in_background("waiting", work)

    def release(self):
        self.done.set()
        return self.stopped.wait(10)


class DoubleBarrierParticipant(Recipe):
    """A double barrier. `acquire` enters, and `release` leaves without waiting for the others."""

    def build(self, command):
        self.inner = DoubleBarrier(self.zk, self.path, command["members"], self.identifier)

    def holds(self):
        return bool(self.inner.participating)

    def acquire(self):
        def work():
            self.inner.enter()
            self.state = "holding"

        self.run_in_background("waiting", work)

    def release(self):
        def work():
            self.inner.leave()
            self.state = "idle"

        self.run_in_background("leaving", work)
        return True


class BarrierWaiter(Recipe):
    """A barrier. `acquire` waits until it opens."""

    def build(self, command):
        self.inner = Barrier(self.zk, self.path)

    def close(self):
        self.inner.create()

    def open(self):
        return self.inner.remove()

    def acquire(self):
        def work():
            self.inner.wait()
            self.state = "idle"

        self.run_in_background("waiting", work)


class PartyMember(Recipe):

    def build(self, command):
        self.inner = {"Party": Party, "ShallowParty": ShallowParty}[self.kind](self.zk, self.path, self.identifier)

    def holds(self):
        return bool(self.inner.participating)

    def describe(self):
        return {"members": sorted(self.inner), "length": len(self.inner)}

    def acquire(self):
        self.inner.join()
        self.state = "present"

    def release(self):
        result = self.inner.leave()
        self.state = "idle"
        return result


class LeaseHolder(Recipe):
    """A lease. kazoo never updates a lease object, so each attempt creates a new one."""

    def build(self, command):
        self.inner, self.count = None, command.get("count")
        self.duration = datetime.timedelta(seconds=command.get("seconds", 600))

    def holds(self):
        return bool(self.inner)

    def acquire(self):
        if self.kind == "MultiNonBlockingLease":
            self.inner = MultiNonBlockingLease(self.zk, self.count, self.path, self.duration, self.identifier)
        else:
            self.inner = NonBlockingLease(self.zk, self.path, self.duration, self.identifier)
        self.state = "holding" if self.inner else "idle"


class PartitionerMember(Recipe):
    """A set that is divided among its members. `release` leaves it."""

    def build(self, command):
        self.inner, self.set = None, command["set"]

    def holds(self):
        return self.inner is not None and self.inner.acquired

    def describe(self):
        return {"partition": sorted(self.inner), "state": str(self.inner.state)}

    def acquire(self):
        def work():
            # How long membership must be stable before the set is divided.
            self.inner = SetPartitioner(self.zk, self.path, self.set, identifier=self.identifier, time_boundary=0.5)
            while not self.inner.failed:
                if self.inner.release:
                    self.state = "waiting"
                    self.inner.release_set()
                elif self.inner.acquired:
                    self.state = "holding"
                    # kazoo never clears `state_change_event`, so waiting for it would return at once.
                    time.sleep(0.05)
                else:
                    self.inner.wait_for_acquire(0.05)
            self.state = "idle"

        self.run_in_background("waiting", work)

    def release(self):
        self.inner.finish()
        return True


class SharedCounter(Recipe):
    reported = False

    def build(self, command):
        self.inner = Counter(self.zk, self.path, support_curator=command.get("support_curator", False))

    def add(self, amount):
        self.inner += amount

    def describe(self):
        return {"value": self.inner.value}


class QueueClient(Recipe):
    reported = False

    def build(self, command):
        self.inner = {"Queue": Queue, "LockingQueue": LockingQueue}[self.kind](self.zk, self.path)

    def describe(self):
        state = {"length": len(self.inner)}
        if self.kind == "LockingQueue":
            state["holds"] = self.inner.holds_lock()
        return state

    def put(self, data, priority):
        self.inner.put(data, priority)

    def take(self, timeout):
        return self.inner.get() if self.kind == "Queue" else self.inner.get(timeout=timeout)

    def finish(self):
        return self.inner.consume()

    def give_back(self):
        return self.inner.release()


KINDS = {
    "Lock": Contender,
    "ReadLock": Contender,
    "WriteLock": Contender,
    "Semaphore": Contender,
    "PersistentSemaphore": Contender,
    "HandWrittenLock": Contender,
    "Election": Candidate,
    "Takeover": Takeover,
    "DoubleBarrier": DoubleBarrierParticipant,
    "Barrier": BarrierWaiter,
    "Party": PartyMember,
    "ShallowParty": PartyMember,
    "NonBlockingLease": LeaseHolder,
    "MultiNonBlockingLease": LeaseHolder,
    "SetPartitioner": PartitionerMember,
    "Counter": SharedCounter,
    "Queue": QueueClient,
    "LockingQueue": QueueClient,
}
