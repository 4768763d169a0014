"""Helix with two controllers and two participants: its lock, a failover, a transition that hangs, and the loss of all controllers."""

import json
import time

from lab import HOST, ZOOKEEPER, Run, until

CLUSTER = "shop"
PARTICIPANTS = [f"{HOST}_12001", f"{HOST}_12002"]


def start(name, main, *arguments):
    return run.java(name, "-Dzk.session.timeout=10000", main, ZOOKEEPER, CLUSTER, *arguments, name)


def ask(process, command):
    return json.loads(process.ask(command, "^reply ").removeprefix("reply "))


def has_states(resource, *expected):
    """Whether the replicas of each partition have these states."""
    partitions = ask(admin, f"states {resource}")
    return len(partitions) == 2 and all(sorted(replicas.values()) == sorted(expected) for replicas in partitions.values())


def wait_for_replicas(resource):
    until(f"{resource} has its leaders and standbys", lambda: has_states(resource, "LEADER", "STANDBY"))


def view():
    [leader] = until("a controller leads", lambda: [name for name, process in controllers.items() if ask(process, "leads")])
    return {"leader": leader, "members": sorted(ask(admin, "instances"))}


def use_resource(resource):
    ask(admin, f"add-resource {resource}")
    wait_for_replicas(resource)

    ask(admin, f"drop-resource {resource}")
    until(f"{resource} is dropped", lambda: not ask(admin, f"states {resource}"))


with Run("Helix", "2.0.1") as run:
    run.compile()
    admin = start("admin", "HelixClient")
    for command in ("add-cluster", *(f"add-instance {name}" for name in PARTICIPANTS), "add-resource orders"):
        ask(admin, command)

    controllers = {name: start(name, "HelixMember", "CONTROLLER") for name in ("controller-1", "controller-2")}
    participants = [start(name, "HelixMember", "PARTICIPANT") for name in PARTICIPANTS]
    wait_for_replicas("orders")

    with run.healthy("idle") as trial:
        trial.update(view())

    with run.healthy("busy", seconds=3) as trial:
        end = time.monotonic() + 25
        while time.monotonic() < end:
            assert ask(admin, "lock")
            use_resource(f"batch-{time.time_ns()}")
            assert ask(admin, "unlock")
            time.sleep(3)
        trial.update(view())

    with run.healthy("leader killed") as trial:
        controllers.pop(view()["leader"]).kill()
        trial.update(view())
        use_resource("invoices")

    holder = start("worker-a", "HelixClient")
    with run.healthy("lock held", seconds=8):
        assert ask(holder, "lock")
        assert not ask(admin, "lock")

    # The lock has no session. Until its lease ends, nothing tells a dead holder from a live one.
    with run.healthy("lock holder killed"):
        holder.kill()
        assert not ask(admin, "lock")

    with run.healthy("lease ended", seconds=3):
        until("the lease ends", lambda: ask(admin, "lock"))
        assert ask(admin, "unlock")

    with run.fault("transition hangs", problem="backlog", names=PARTICIPANTS[0]):
        ask(participants[0], "hang")
        ask(admin, f"disable {PARTICIPANTS[1]}")
        participants[0].wait_for("^hangs before LEADER")
    assert any("LEADER" not in replicas.values() for replicas in ask(admin, "states orders").values())

    ask(participants[0], "resume")
    ask(admin, f"enable {PARTICIPANTS[1]}")
    wait_for_replicas("orders")
    run.settle()
    with run.healthy("transition completed", seconds=5) as trial:
        trial.update(view())

    with run.fault("all controllers killed", problem="no_leader"):
        controllers.popitem()[1].kill()
        until("the controller's session expires", lambda: not ask(admin, "controller"))
        ask(admin, "add-resource returns")
    assert not ask(admin, "states returns")

    controllers["controller-3"] = start("controller-3", "HelixMember", "CONTROLLER")
    wait_for_replicas("returns")
    run.settle()
    with run.healthy("recovered", seconds=5) as trial:
        trial.update(view())

    with run.healthy("stopped"):
        for process in (admin, *participants, *controllers.values()):
            process.stop()
