"""Storm with two Nimbuses and a supervisor, which runs a small topology in the busy trial."""

import json
import re
import time
import zipfile
from pathlib import Path

from lab import DOWNLOADS, JVM, Run, until

ROOT = "/streams"
# A Nimbus listens on all addresses, so each needs its own port.
FIRST, SECOND = "node-2:6626", "node-3:6627"

# The seeds cannot have ports of their own. Clients learn the leader from the second Nimbus, which outlives the first.
SETTINGS = {
    "storm.zookeeper.servers": ["127.0.0.1"],
    "storm.zookeeper.root": ROOT,
    "storm.zookeeper.session.timeout": 10_000,
    "storm.metricstore.class": "org.apache.storm.metricstore.NoOpMetricStore",
    "storm.daemon.metrics.reporter.plugins": [],
    "storm.nimbus.retry.times": 0,
    "nimbus.seeds": ["node-3"],
    "nimbus.monitor.freq.secs": 2,
    "supervisor.slots.ports": [6700],
    "executor.metrics.frequency.secs": 2,
    "worker.childopts": " ".join(JVM),
    "topology.spout.wait.strategy": "org.apache.storm.policy.WaitStrategyPark",
    "topology.spout.wait.park.microsec": 100_000,
}


def storm(name, *arguments, settings=None):
    """Gives the process its own home, in which a supervisor finds the jars and the configuration of its workers."""
    home = Path(name).resolve()
    if not home.exists():
        (home / "conf").mkdir(parents=True)
        (home / "lib").mkdir()
        (home / "lib-worker").symlink_to(DOWNLOADS / "storm/lib")

    file = home / "conf/storm.yaml"
    file.write_text(json.dumps({**SETTINGS, "storm.local.dir": str(home / "data"), **(settings or {})}))

    options = [f"-Dstorm.home={home}", f"-Dstorm.conf.file={file}", f"-Dstorm.log.dir={home}/logs", "-Dlog4j2.level=INFO"]
    return run.java(name, *options, *arguments)


def start_nimbus(address):
    host, port = address.split(":")
    settings = {"storm.local.hostname": host, "nimbus.thrift.port": int(port)}
    process = storm(f"nimbus-{host}", "org.apache.storm.daemon.nimbus.Nimbus", settings=settings)
    until(f"{address} is a candidate", lambda: address.encode() in b" ".join(candidates()))
    return process


def candidates():
    return [run.zk.get(f"{ROOT}/leader-lock/{name}")[0] for name in run.children(f"{ROOT}/leader-lock")]


def ask(command):
    return client.ask(command, "^> ").removeprefix("> ")


def view():
    # The id of a supervisor is a UUID and its address.
    members = [re.sub("^[0-9a-f-]{36}-", "", member) for member in ask("members").split()]
    answers = {"leader": ask("leader"), "members": members}
    assert answers["leader"] in answers["members"], answers
    return answers


with Run("Storm", "2.8.2") as run:
    run.compile()
    # The topology has only classes of Storm's own.
    zipfile.ZipFile("topology.jar", "w").close()

    first = start_nimbus(FIRST)
    second = start_nimbus(SECOND)
    supervisor = storm("supervisor", "org.apache.storm.daemon.supervisor.Supervisor", settings={"storm.local.hostname": "node-4"})
    client = storm("client", "-Dstorm.jar=topology.jar", "StormPeer")
    until("all three have registered", lambda: len(ask("members").split()) == 3)

    with run.healthy("idle") as trial:
        trial.update(view())
        assert trial["leader"] == FIRST

    with run.healthy("busy", seconds=3):
        assert ask("submit") == "done"
        until("the topology runs", lambda: ask("running-executors") == "1", 150)

        deadline = time.monotonic() + 10
        while time.monotonic() < deadline:
            assert ask("deactivate") == ask("activate") == "done"

        assert ask("kill") == "done"
        until("the topology is gone", lambda: ask("topologies") == "0")

    with run.healthy("leader killed") as trial:
        first.kill()
        until("the second Nimbus leads", lambda: ask("leader") == SECOND)
        # A Nimbus has one session for the election and another for its registration.
        until("the first is no member", lambda: FIRST not in ask("members"))
        trial.update(view())

    with run.fault("no Nimbus left", problem="no_leader", names="Nimbus"):
        second.kill()
        until("its session has expired", lambda: not candidates())
        assert ask("leader") == "failed NimbusLeaderNotFoundException"
        assert supervisor.child.poll() is None

    second = start_nimbus(SECOND)
    until("the second Nimbus leads", lambda: ask("leader") == SECOND)
    run.settle()

    with run.healthy("recovered", seconds=10) as trial:
        trial.update(view())

    with run.healthy("stopped"):
        for process in (client, supervisor, second):
            process.stop()
