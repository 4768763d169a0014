"""Kafka with two brokers: a failover of the controller, deletions and reassignments that wait for a dead broker, and a partition without
a leader.
"""

import json
import time
from pathlib import Path

from lab import HOST, ZOOKEEPER, Run, until

ROOT = "/prod/events"
ADDRESSES = {101: f"{HOST}:9092", 102: f"{HOST}:9093"}
NO_BROKER = -1

WITH_ZOOKEEPER = f"""\
zookeeper.connect={ZOOKEEPER}{ROOT}
zookeeper.session.timeout.ms=10000
zookeeper.connection.timeout.ms=60000
"""


def start_broker(run, broker, settings=WITH_ZOOKEEPER):
    # Small fetches let a throttle slow down the copy of a small partition.
    Path(f"broker-{broker}.properties").write_text(f"""\
broker.id={broker}
listeners=PLAINTEXT://{ADDRESSES[broker]}
log.dirs=broker-{broker}
auto.create.topics.enable=false
offsets.topic.num.partitions=2
offsets.topic.replication.factor=2
group.initial.rebalance.delay.ms=0
log.cleaner.enable=false
replica.fetch.max.bytes=100
{settings}""")
    return run.java(f"broker-{broker}", "kafka.Kafka", f"broker-{broker}.properties", jars="kafka")


def wait_until_started(server):
    server.wait_for(r"KafkaServer id=\d+\] started|Kafka Server started")


class Client:
    """Asks Kafka itself, through KafkaPeer."""

    def __init__(self, run):
        options = ["-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "KafkaPeer", ",".join(ADDRESSES.values())]
        self.process = run.java("client", *options, jars="kafka")

    def ask(self, command):
        return json.loads(self.process.ask(command, "^reply ").removeprefix("reply "))

    def do(self, command):
        reply = self.ask(command)
        assert "error" not in reply, f"{command}: {reply}"

    def wait_for_cluster(self, *live, offline=()):
        """Waits until one of the `live` brokers is given as the controller, and these lead all partitions that are not `offline`."""

        def is_ready():
            status = self.ask("status")
            if status.get("brokers") != [ADDRESSES[broker] for broker in sorted(live)] or status["controller"] not in live:
                return None

            for name, partition in status["partitions"].items():
                leaders = [NO_BROKER] if name in offline else live
                is_catching_up = len(live) == len(ADDRESSES) and not partition["in_sync"]
                if partition["leader"] not in leaders or is_catching_up:
                    return None
            return status

        return until(f"the brokers {live} serve", is_ready)

    def view(self, *live):
        status = self.wait_for_cluster(*live)
        return {"leader": str(status["controller"]), "members": status["brokers"]}


def reassignments(run, client, brokers, first, second):
    """Runs the trials with reassigned partitions. The broker `second` must be the controller."""
    for topic in ("moved", "requested", "cancelled"):
        client.do(f"create {topic} {second}")
    client.do(f"create obsolete {second} {first}")
    client.do("transfer moved")
    client.do("configure moved follower.replication.throttled.replicas *")
    client.do(f"configure-broker {first} follower.replication.throttled.rate 20")

    with run.healthy("slow reassignment", seconds=30):
        client.do(f"reassign moved {first}")
    assert client.ask("reassignments") == ["moved-0"]

    with run.fault("reassignment waits for a dead broker", problem="backlog", names=f"broker {first}"):
        brokers[first].kill()
        client.wait_for_cluster(second)
    assert client.ask("reassignments") == ["moved-0"]

    with run.fault("several topics wait for one dead broker", problem="backlog"):
        # Older tools write this request instead of asking a broker.
        partitions = [{"topic": topic, "partition": 0, "replicas": [first]} for topic in ("requested", "cancelled")]
        run.zk.create(f"{ROOT}/admin/reassign_partitions", json.dumps({"version": 1, "partitions": partitions}).encode())
        until("the request is accepted", lambda: client.ask("reassignments") == ["cancelled-0", "moved-0", "requested-0"])
        client.ask("delete obsolete")

    client.do("reassign cancelled")
    until("the reassignment is cancelled", lambda: client.ask("reassignments") == ["moved-0", "requested-0"])

    client.do("configure moved follower.replication.throttled.replicas 1:1")
    brokers[first] = start_broker(run, first)
    until("the reassignments are complete", lambda: client.ask("reassignments") == [])
    brokers[second].wait_for("Deletion of topic obsolete successfully completed")
    run.settle()
    with run.healthy("reassignments completed", seconds=5) as trial:
        trial.update(client.view(first, second))

    for topic in ("moved", "requested", "cancelled"):
        client.do(f"delete {topic}")
        brokers[second].wait_for(f"Deletion of topic {topic} successfully completed")


def main(run):
    brokers = {broker: start_broker(run, broker) for broker in ADDRESSES}
    run.compile()
    for process in brokers.values():
        wait_until_started(process)

    client = Client(run)
    first = client.wait_for_cluster(*ADDRESSES)["controller"]
    [second] = set(ADDRESSES) - {first}
    client.do(f"create orders {first} {second}")
    client.do(f"create archive {second} {first}")

    with run.healthy("idle") as trial:
        trial.update(client.view(first, second))

    with run.healthy("busy", seconds=3) as trial:
        end = time.monotonic() + 25
        while time.monotonic() < end:
            topic = f"batch-{time.time_ns()}"
            client.do(f"create {topic} {second} {first}")
            client.do("transfer orders")
            client.do(f"configure {topic} retention.ms 3600000")
            client.do(f"delete {topic}")
            time.sleep(2)
        trial.update(client.view(first, second))

    with run.healthy("leader killed") as trial:
        brokers[first].kill()
        trial.update(client.view(second))
        client.do("transfer orders")

    with run.fault("deletion waits for a dead broker", problem="backlog", names="archive"):
        client.ask("delete archive")
        brokers[second].wait_for("archive.*ineligible for deletion|Halted deletion of topics archive")
        client.wait_for_cluster(second)
    assert not brokers[second].lines("Deletion of topic archive successfully completed")

    brokers[first] = start_broker(run, first)
    brokers[second].wait_for("Deletion of topic archive successfully completed")
    run.settle()
    with run.healthy("deletion completed", seconds=5) as trial:
        trial.update(client.view(first, second))

    reassignments(run, client, brokers, first, second)

    client.do(f"create single {first}")
    client.do("transfer single")
    with run.fault("only replica killed", problem="part_without_leader", names="single-0"):
        brokers[first].kill()
        assert "single-0" in client.wait_for_cluster(second, offline=["single-0"])["partitions"]

    brokers[first] = start_broker(run, first)
    client.wait_for_cluster(first, second)
    run.settle()
    with run.healthy("recovered", seconds=5) as trial:
        client.do("transfer single")
        trial.update(client.view(first, second))

    with run.healthy("stopped"):
        # The broker with the only replica of `single` stops last.
        for process in (client.process, brokers[second], brokers[first]):
            process.stop()


if __name__ == "__main__":
    with Run("Kafka", "3.9.1") as run:
        main(run)
