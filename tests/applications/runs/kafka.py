"""Kafka with two brokers: a failover of the controller, a deletion that waits for a dead broker, and a partition without a leader."""

import json
import time
from pathlib import Path

from lab import HOST, ZOOKEEPER, Run, until

ROOT = "/prod/events"
ADDRESSES = {101: f"{HOST}:9092", 102: f"{HOST}:9093"}
NO_BROKER = -1


def start_broker(broker):
    Path(f"broker-{broker}.properties").write_text(f"""\
broker.id={broker}
listeners=PLAINTEXT://{ADDRESSES[broker]}
log.dirs=broker-{broker}
zookeeper.connect={ZOOKEEPER}{ROOT}
zookeeper.session.timeout.ms=10000
zookeeper.connection.timeout.ms=60000
auto.create.topics.enable=false
offsets.topic.num.partitions=2
offsets.topic.replication.factor=2
group.initial.rebalance.delay.ms=0
log.cleaner.enable=false
""")
    return run.java(f"broker-{broker}", "kafka.Kafka", f"broker-{broker}.properties")


def ask(command):
    return json.loads(client.ask(command, "^reply ").removeprefix("reply "))


def do(command):
    reply = ask(command)
    assert "error" not in reply, f"{command}: {reply}"


def wait_for_cluster(*live, offline=()):
    """Waits until one of the `live` brokers is the controller, and these lead all partitions that are not `offline`."""

    def is_ready():
        status = ask("status")
        if status.get("brokers") != [ADDRESSES[broker] for broker in sorted(live)] or status["controller"] not in live:
            return None

        for name, partition in status["partitions"].items():
            leaders = [NO_BROKER] if name in offline else live
            is_catching_up = len(live) == len(ADDRESSES) and not partition["in_sync"]
            if partition["leader"] not in leaders or is_catching_up:
                return None
        return status

    return until(f"the brokers {live} serve", is_ready)


def view(*live):
    status = wait_for_cluster(*live)
    return {"leader": str(status["controller"]), "members": status["brokers"]}


with Run("Kafka", "3.9.1") as run:
    brokers = {broker: start_broker(broker) for broker in ADDRESSES}
    run.compile()
    for process in brokers.values():
        process.wait_for(r"KafkaServer id=\d+\] started")

    client = run.java("client", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "KafkaPeer", ",".join(ADDRESSES.values()))
    first = wait_for_cluster(*ADDRESSES)["controller"]
    [second] = set(ADDRESSES) - {first}
    do(f"create orders {first} {second}")
    do(f"create archive {second} {first}")

    with run.healthy("idle") as trial:
        trial.update(view(first, second))

    with run.healthy("busy", seconds=3) as trial:
        end = time.monotonic() + 25
        while time.monotonic() < end:
            topic = f"batch-{time.time_ns()}"
            do(f"create {topic} {second} {first}")
            do("transfer orders")
            do(f"configure {topic} retention.ms 3600000")
            do(f"delete {topic}")
            time.sleep(2)
        trial.update(view(first, second))

    with run.healthy("leader killed") as trial:
        brokers[first].kill()
        trial.update(view(second))
        do("transfer orders")

    with run.fault("deletion waits for a dead broker", problem="backlog", names="archive"):
        ask("delete archive")
        brokers[second].wait_for("archive.*ineligible for deletion|Halted deletion of topics archive")
        wait_for_cluster(second)
    assert not brokers[second].lines("Deletion of topic archive successfully completed")

    brokers[first] = start_broker(first)
    brokers[second].wait_for("Deletion of topic archive successfully completed")
    run.settle()
    with run.healthy("deletion completed", seconds=5) as trial:
        trial.update(view(first, second))

    do(f"create single {first}")
    do("transfer single")
    with run.fault("only replica killed", problem="part_without_leader", names="single-0"):
        brokers[first].kill()
        assert "single-0" in wait_for_cluster(second, offline=["single-0"])["partitions"]

    brokers[first] = start_broker(first)
    wait_for_cluster(first, second)
    run.settle()
    with run.healthy("recovered", seconds=5) as trial:
        do("transfer single")
        trial.update(view(first, second))

    with run.healthy("stopped"):
        # The broker with the only replica of `single` is the last.
        for process in (client, brokers[second], brokers[first]):
            process.stop()
