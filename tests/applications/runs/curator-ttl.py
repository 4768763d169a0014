"""Three workers with Curator's PersistentTtlNode, LeaderLatch and InterProcessSemaphoreV2."""

from lab import OBSERVATION_SECONDS, ZOOKEEPER, Run, until


def ask(worker, command):
    return worker.ask(command, f"^> {command} ").split()[2:]


def leaders(workers):
    return [worker for worker in workers if ask(worker, "leader") == ["true"]]


def wait_for_view(run, workers):
    """Waits until the latch and the TTL nodes have exactly these workers."""
    names = [worker.name for worker in workers]
    until(f"the TTL nodes are {names}", lambda: run.children("/app/workers") == names)
    until(f"the participants are {names}", lambda: sorted(ask(workers[0], "members")) == names)

    (leader,) = until("a worker leads", lambda: leaders(workers))
    return {"leader": leader.name, "members": names}


with Run("curator", "5.9.0", properties=["zookeeper.extendedTypesEnabled=true"]) as run:
    run.compile(jars="curator")
    workers = [run.java(name, "Member", ZOOKEEPER, name, jars="curator") for name in ("worker-1", "worker-2", "worker-3")]
    for worker in workers:
        worker.wait_for("^> ready")
    wait_for_view(run, workers)

    with run.healthy("idle") as trial:
        trial.update(wait_for_view(run, workers))

    with run.healthy("busy", seconds=3) as trial:
        for worker in workers:
            worker.send(f"work {OBSERVATION_SECONDS}")
        for worker in workers:
            turns = int(worker.wait_for("^> work ").split()[-1])
            assert turns >= 10, turns
        trial.update(wait_for_view(run, workers))

    with run.healthy("leader killed") as trial:
        (leader,) = leaders(workers)
        leader.kill()
        workers.remove(leader)
        trial.update(wait_for_view(run, workers))

    with run.healthy("stopped"):
        for worker in workers:
            worker.stop()
        until("the TTL nodes have expired", lambda: not run.children("/app/workers"))
