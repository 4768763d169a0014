"""Schedulers in Go with valkeyrie's election and a lock of go-zookeeper. Both recipes name their znodes alike."""

import time

from lab import DOWNLOADS, OBSERVATION_SECONDS, ZOOKEEPER, Run, until

ELECTION = "/scheduler/leader"
LOCK = "/jobs/nightly"


def ask(scheduler, command):
    return scheduler.ask(command, f"^> {command}: ").partition(": ")[2]


def hand_over(holder, waiter):
    """The waiter queues behind the holder, which unlocks a moment later."""
    count = len(waiter.lines("^> lock: "))
    waiter.send("lock")
    time.sleep(0.3)

    ask(holder, "unlock")
    waiter.wait_for("^> lock: ", count + 1)


def leader_of(*schedulers):
    (leader,) = (scheduler for scheduler in schedulers if scheduler.lines("^> leads") and not scheduler.lines("^> no longer leads"))
    assert ask(leader, "leader") == leader.name
    return leader.name


with Run("go-zookeeper", "1.0.4") as run:
    first = run.start("scheduler-1", DOWNLOADS / "go-locks/driver", ZOOKEEPER, "scheduler-1")
    first.wait_for("^> leads")
    second = run.start("scheduler-2", DOWNLOADS / "go-locks/driver", ZOOKEEPER, "scheduler-2")
    until("the second one stands by", lambda: len(run.children(ELECTION)) == 2)

    # valkeyrie knows only the leader, so no trial has members.
    with run.healthy("idle") as trial:
        trial["leader"] = leader_of(first, second)

    with run.healthy("busy", seconds=3) as trial:
        ask(first, "lock")
        end = time.monotonic() + OBSERVATION_SECONDS
        while time.monotonic() < end:
            hand_over(first, second)
            hand_over(second, first)

        ask(first, "unlock")
        trial["leader"] = leader_of(first, second)

    holds = len(second.lines("^> lock: "))
    with run.fault("stuck lock", problem="held_long", names="nightly"):
        ask(first, "lock")
        second.send("lock")
        until("the second one waits", lambda: len(run.children(LOCK)) == 2)
    assert len(second.lines("^> lock: ")) == holds

    ask(first, "unlock")
    second.wait_for("^> lock: ", holds + 1)
    ask(second, "unlock")
    run.settle()
    with run.healthy("recovered", seconds=10) as trial:
        trial["leader"] = leader_of(first, second)

    with run.healthy("leader killed") as trial:
        first.kill()
        second.wait_for("^> leads")
        trial["leader"] = leader_of(second)

    with run.healthy("stopped"):
        second.stop()
