"""Two applications with Spring Integration's LeaderInitiator and ZookeeperLockRegistry. Both recipes name their znodes alike."""

import itertools
import json
import time

from lab import DOWNLOADS, JVM, OBSERVATION_SECONDS, PEERS, ZOOKEEPER, Run, until

ROLE = "/spring-integration/leader/poller"
LOCK = "/SpringIntegration-LockRegistry/order-17"


class Application:
    """A process of peers/spring, with the objects `role` and `lock`."""

    def __init__(self, run, name):
        self.name = name
        self.ids = itertools.count()
        self.process = run.java(name, "SpringPeer", ZOOKEEPER)

        self.do("client", client=name)
        self.do("create", "role", client=name, kind="LeaderInitiator", path=ROLE)
        self.do("create", "lock", client=name, kind="RegistryLock", path=LOCK)
        self.do("acquire", "role")

    def do(self, command, target=None, **arguments):
        number = next(self.ids)
        self.process.send(json.dumps({"id": number, "do": command, "object": target, **arguments}))

        reply = json.loads(self.process.wait_for(f'"id":{number}}}$'))
        assert "error" not in reply, reply
        return reply

    def report(self, target):
        return self.do("report")["objects"][target]

    def is_leader(self):
        return self.report("role")["holds"]

    def wait_for_lock(self):
        until(f"{self.name} holds the lock", lambda: self.report("lock")["state"] == "holding")

    def lock(self):
        self.do("acquire", "lock")
        self.wait_for_lock()

    def is_waiting(self):
        return self.report("lock")["state"] == "waiting"

    def stop(self):
        """Closes the client before the process stops, as an application context would. The peer itself has no shutdown hook."""
        self.do("end", client=self.name)
        self.process.stop()


def view(*applications):
    (leader,) = (application for application in applications if application.is_leader())
    return {"leader": leader.name, "members": [application.name for application in applications]}


def hand_over(holder, waiter):
    holder.do("release", "lock")
    waiter.wait_for_lock()


with Run("Spring Integration", "7.0.5") as run:
    sources = [*(PEERS / "curator").glob("*.java"), *(PEERS / "spring").glob("*.java")]
    options = [f"-J{option}" for option in JVM] + ["-proc:none", "-nowarn", "-d", "classes"]
    run.start("javac", "javac", *options, "-cp", f"{DOWNLOADS / run.name}/lib/*", *sources).finish()

    leader = Application(run, "app-1")
    until("app-1 leads", leader.is_leader)
    standby = Application(run, "app-2")
    until("app-2 stands by", lambda: len(run.children(ROLE)) == 2)

    with run.healthy("idle") as trial:
        trial.update(view(leader, standby))

    # Each session holds one znode and waits for another, as in a deadlock. But the standby's thread is not blocked.
    with run.healthy("leader waits for a lock of the standby", seconds=5) as trial:
        for seconds in 1, 3, 3:
            standby.lock()
            leader.do("acquire", "lock")
            time.sleep(seconds)
            assert leader.is_waiting()

            hand_over(standby, leader)
            leader.do("release", "lock")
        trial.update(view(leader, standby))

    with run.healthy("busy", seconds=3) as trial:
        holder, waiter = leader, standby
        holder.lock()

        end = time.monotonic() + OBSERVATION_SECONDS
        while time.monotonic() < end:
            waiter.do("acquire", "lock")
            hand_over(holder, waiter)
            holder, waiter = waiter, holder

        holder.do("release", "lock")
        trial.update(view(leader, standby))

    # The counters of a new directory don't show that the lock has changed hands.
    until("ZooKeeper has removed the empty container", lambda: not run.zk.exists(LOCK))
    with run.fault("stuck lock", problem="held_long", names="order-17"):
        leader.lock()
        standby.do("acquire", "lock")
        until("app-2 waits", lambda: len(run.children(LOCK)) == 2)
    assert standby.is_waiting()

    hand_over(leader, standby)
    standby.do("release", "lock")
    run.settle()
    with run.healthy("recovered", seconds=10) as trial:
        trial.update(view(leader, standby))

    with run.healthy("leader killed") as trial:
        leader.process.kill()
        until("app-2 leads", standby.is_leader)
        trial.update(view(standby))

    with run.healthy("stopped"):
        standby.stop()
