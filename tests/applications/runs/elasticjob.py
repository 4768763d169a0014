"""Instances of an ElasticJob job with four shards. One hung instance blocks all, and its death leaves a shard with a dead instance."""

import itertools
import time

from lab import OBSERVATION_SECONDS, ZOOKEEPER, Run, until

SHARDS = {0, 1, 2, 3}
PERIOD_SECONDS = 5
# The console allows a minute between two runs if the cron expression has no fixed minute.
BLOCKED_SECONDS = 70

numbers = itertools.count(1)


class Instance:
    def __init__(self, run):
        self.process = run.java(f"instance-{next(numbers)}", "Instance", ZOOKEEPER, "teams/billing/jobs")
        self.id = self.process.wait_for("^> id ").split()[-1]

    def ask(self, command):
        return self.process.ask(command, f"^> {command.split()[0]} ").split()[2:]

    def is_leader(self):
        return self.ask("leader") == ["true"]

    def runs(self):
        return [int(line.split()[3]) for line in self.process.lines("^> runs shard")]


def watch(instances, seconds=PERIOD_SECONDS + 2):
    """Waits for `seconds`, and returns the shards that were started meanwhile."""
    counts = [len(instance.runs()) for instance in instances]
    time.sleep(seconds)
    return {shard for instance, count in zip(instances, counts) for shard in instance.runs()[count:]}


def view(instances):
    (leader,) = (instance for instance in instances if instance.is_leader())
    members = sorted(leader.ask("members"))
    assert members == sorted(instance.id for instance in instances), members
    return {"leader": leader.id, "members": members}


def kill(instance, instances):
    instance.process.kill()
    instances.remove(instance)
    until("its session has expired", lambda: instance.id not in instances[0].ask("members"))


with Run("ElasticJob", "3.0.4") as run:
    run.compile()
    instances = [Instance(run) for _ in range(3)]
    until("each instance runs a shard", lambda: all(instance.runs() for instance in instances))

    with run.healthy("idle") as trial:
        trial.update(view(instances))

    with run.healthy("busy", seconds=3) as trial:
        for instance in instances:
            instance.ask("work 2")
        assert watch(instances, OBSERVATION_SECONDS) == SHARDS
        trial.update(view(instances))

    with run.healthy("leader killed") as trial:
        kill(next(instance for instance in instances if instance.is_leader()), instances)
        until("another instance leads", lambda: any(instance.is_leader() for instance in instances))
        until("all shards run", lambda: watch(instances) == SHARDS)
        trial.update(view(instances))

    # A new instance asks for a new assignment, which waits until no shard runs.
    hung = next(instance for instance in instances if not instance.is_leader())
    with run.fault("hung instance", problem="job_blocked", names=hung.id, seconds=BLOCKED_SECONDS):
        hung.ask("work 3600")
        hung.process.wait_for("^> runs shard . for 3600 s")
        instances.append(Instance(run))
        until("no instance starts a shard", lambda: not watch(instances), seconds=60)
    assert not watch(instances)

    # The leader has listed the instances before it began to wait, so it assigns a shard to the dead one.
    with run.fault("shard of a dead instance", problem="dead_member_has_work", names=hung.id):
        kill(hung, instances)
        until("shards run again", lambda: watch(instances))
        until("a shard is left out", lambda: set() < watch(instances, 2 * PERIOD_SECONDS) < SHARDS, seconds=60)
    assert watch(instances) < SHARDS

    instances.append(Instance(run))
    until("all shards run", lambda: watch(instances) == SHARDS)
    run.settle()
    with run.healthy("recovered", seconds=15) as trial:
        trial.update(view(instances))

    with run.healthy("stopped"):
        for instance in instances:
            instance.process.stop()
