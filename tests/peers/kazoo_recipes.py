"""kazoo's recipes with a common interface."""

import datetime
import threading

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

    def begin(self, state, work):
        # Set the state before the thread starts, so that a following report does not return the old one.
        self.state = state
        threading.Thread(target=self.guard, args=(work,), daemon=True).start()

    def guard(self, work):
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
        line = sorted(self.zk.get_children(self.path), key=lambda name: name[-10:])
        return [self.zk.get(self.path + "/" + name)[0].decode() for name in line]

    def acquire(self):
        self.zk.ensure_path(self.path)
        path = self.path + "/ticket:"
        self.node = self.zk.create(path, self.identifier.encode(), ephemeral=True, sequence=True).rsplit("/", 1)[1]
        while not self.is_acquired:
            line = sorted(self.zk.get_children(self.path), key=lambda name: name[-10:])
            place = line.index(self.node)
            if place == 0:
                self.is_acquired = True
                return
            gone = threading.Event()
            if self.zk.exists(self.path + "/" + line[place - 1], watch=lambda _: gone.set()):
                gone.wait()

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
            self.it = semaphore(self.zk, self.path, self.identifier, max_leases=command.get("leases", 1))
        elif self.kind == "HandWrittenLock":
            self.it = HandWrittenLock(self.zk, self.path, self.identifier)
        else:
            self.it = self.LOCKS[self.kind](self.zk, self.path, self.identifier)
            self.options = {"ephemeral": command.get("ephemeral", True), "timeout": command.get("timeout")}

    def holds(self):
        return bool(self.it.is_acquired)

    def describe(self):
        if self.kind in self.SEMAPHORES:
            return {"holders": self.it.lease_holders(), "waiters": self.it.client.Lock(self.it.lock_path).contenders()}
        return {"contenders": self.it.contenders()}

    def acquire(self):
        def work():
            self.it.acquire(**self.options)
            self.state = "holding"

        self.begin("waiting", work)

    def release(self):
        answer = self.it.release()
        self.state = "idle"
        return answer

    def turns(self, hold, rest):
        def work():
            while not SETTLED.is_set():
                self.state = "waiting"
                self.it.acquire(**self.options)
                self.state = "holding"
                SETTLED.wait(hold)
                # Keep holding if it must settle now.
                if SETTLED.is_set():
                    return
                self.it.release()
                self.state = "idle"
                SETTLED.wait(rest)

        self.begin("waiting", work)


class Takeover(Recipe):
    """An election with the znodes of kazoo's Lock, in which the newest candidate wins."""

    def build(self, command):
        self.it = Lock(self.zk, self.path, self.identifier)

    def acquire(self):
        self.zk.ensure_path(self.path)
        self.node = self.zk.create(self.it.create_path, self.it.data, ephemeral=True, sequence=True)
        self.update()

    def newer(self, watch=None):
        names = self.zk.get_children(self.path, watch)
        return sorted((name for name in names if name[-10:] > self.node[-10:]), key=lambda name: name[-10:])

    def update(self, event=None):
        while self.node:
            newer = self.newer()
            if newer and self.zk.exists(self.path + "/" + newer[0], self.update):
                self.state = "waiting"
                return
            if not newer and not self.newer(self.update):
                self.state = "holding"
                return

    def release(self):
        node, self.node, self.state = self.node, None, "idle"
        self.zk.delete(node)
        return True


class Candidate(Recipe):
    """An election. The leader leads until `release`."""

    def build(self, command):
        self.it = Election(self.zk, self.path, self.identifier)
        self.done, self.stopped = threading.Event(), threading.Event()

    def holds(self):
        return bool(self.it.lock.is_acquired)

    def describe(self):
        return {"contenders": self.it.contenders()}

    def acquire(self):
        def leader():
            self.state = "holding"
            self.done.wait()

        def work():
            try:
                self.it.run(leader)
            except CancelledError:
                pass
            self.state = "idle"
            self.stopped.set()

        self.done.clear()
        self.stopped.clear()
        self.begin("waiting", work)

    def release(self):
        self.done.set()
        return self.stopped.wait(10)


class DoubleBarrierParticipant(Recipe):
    """A double barrier. `acquire` enters, and `release` leaves without waiting for the others."""

    def build(self, command):
        self.it = DoubleBarrier(self.zk, self.path, command["members"], self.identifier)

    def holds(self):
        return bool(self.it.participating)

    def acquire(self):
        def work():
            self.it.enter()
            self.state = "holding"

        self.begin("waiting", work)

    def release(self):
        def work():
            self.it.leave()
            self.state = "idle"

        self.begin("leaving", work)
        return True


class BarrierWaiter(Recipe):
    """A barrier. `acquire` waits until it opens."""

    def build(self, command):
        self.it = Barrier(self.zk, self.path)

    def close(self):
        self.it.create()

    def open(self):
        return self.it.remove()

    def acquire(self):
        def work():
            self.it.wait()
            self.state = "idle"

        self.begin("waiting", work)


class PartyMember(Recipe):

    def build(self, command):
        self.it = {"Party": Party, "ShallowParty": ShallowParty}[self.kind](self.zk, self.path, self.identifier)

    def holds(self):
        return bool(self.it.participating)

    def describe(self):
        return {"members": sorted(self.it), "length": len(self.it)}

    def acquire(self):
        self.it.join()
        self.state = "present"

    def release(self):
        answer = self.it.leave()
        self.state = "idle"
        return answer


class LeaseHolder(Recipe):
    """A lease. kazoo never updates a lease object, so each attempt creates a new one."""

    def build(self, command):
        self.it, self.count = None, command.get("count")
        self.duration = datetime.timedelta(seconds=command.get("seconds", 600))

    def holds(self):
        return bool(self.it)

    def acquire(self):
        if self.kind == "MultiNonBlockingLease":
            self.it = MultiNonBlockingLease(self.zk, self.count, self.path, self.duration, self.identifier)
        else:
            self.it = NonBlockingLease(self.zk, self.path, self.duration, self.identifier)
        self.state = "holding" if self.it else "idle"


class PartitionerMember(Recipe):
    """A set that is divided among its members. `release` leaves it."""

    def build(self, command):
        self.it, self.set = None, command["set"]

    def holds(self):
        return self.it is not None and self.it.acquired

    def describe(self):
        return {"partition": sorted(self.it), "state": str(self.it.state)}

    def acquire(self):
        def work():
            # How long membership must be stable before the set is divided.
            self.it = SetPartitioner(self.zk, self.path, self.set, identifier=self.identifier, time_boundary=0.5)
            while not self.it.failed:
                if self.it.release:
                    self.state = "waiting"
                    self.it.release_set()
                elif self.it.acquired:
                    self.state = "holding"
                    self.it.state_change_event.wait(0.05)
                else:
                    self.it.wait_for_acquire(0.05)
            self.state = "idle"

        self.begin("waiting", work)

    def release(self):
        self.it.finish()
        return True


class SharedCounter(Recipe):
    reported = False

    def build(self, command):
        self.it = Counter(self.zk, self.path, support_curator=command.get("support_curator", False))

    def add(self, amount):
        self.it += amount

    def describe(self):
        return {"value": self.it.value}


class QueueClient(Recipe):
    reported = False

    def build(self, command):
        self.it = {"Queue": Queue, "LockingQueue": LockingQueue}[self.kind](self.zk, self.path)

    def describe(self):
        state = {"length": len(self.it)}
        if self.kind == "LockingQueue":
            state["holds"] = self.it.holds_lock()
        return state

    def put(self, data, priority):
        self.it.put(data, priority)

    def take(self, timeout):
        return self.it.get() if self.kind == "Queue" else self.it.get(timeout=timeout)

    def finish(self):
        return self.it.consume()

    def give_back(self):
        return self.it.release()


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
