"""Kafka's migration to KRaft with two brokers and one controller, through all phases: a dead controller, a second controller, and a
partition without a leader.
"""

import json
import time
from pathlib import Path

from kafka import ADDRESSES, NO_BROKER, ROOT, WITH_ZOOKEEPER, Client, start_broker, wait_until_started
from lab import HOST, Run, until

CONTROLLER = 3000
FIRST, SECOND = ADDRESSES

QUORUM = f"""\
controller.quorum.voters={CONTROLLER}@{HOST}:9090
controller.listener.names=CONTROLLER
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
inter.broker.listener.name=PLAINTEXT
broker.session.timeout.ms=15000
"""
MIGRATING = f"{QUORUM}{WITH_ZOOKEEPER}zookeeper.metadata.migration.enable=true\n"
WITH_KRAFT = f"{QUORUM}process.roles=broker\n"


def read(path):
    return json.loads(run.zk.get(f"{ROOT}/{path}")[0])


def start_controller(settings=MIGRATING):
    Path("controller.properties").write_text(f"""\
node.id={CONTROLLER}
process.roles=controller
listeners=CONTROLLER://{HOST}:9090
log.dirs=controller
{settings}""")

    if not Path("controller").exists():
        Path("controller").mkdir()
        Path("controller/meta.properties").write_text(f"version=1\nnode.id={CONTROLLER}\ncluster.id={read('cluster/id')['id']}\n")

    process = run.java("controller", "kafka.Kafka", "controller.properties", jars="kafka")
    wait_until_started(process)
    return process


def restart(broker, settings):
    brokers[broker].stop()
    brokers[broker] = start_broker(run, broker, settings)
    wait_until_started(brokers[broker])
    client.wait_for_cluster(*ADDRESSES)


def leader_of(topic):
    """Returns the leader of a topic's partition, or `None` if Kafka does not list the topic."""
    return client.ask("status").get("partitions", {}).get(f"{topic}-0", {}).get("leader")


def create(topic, *replicas):
    """The brokers take a moment to find a new controller."""

    def exists():
        client.ask(f"create {topic} {' '.join(map(str, replicas))}")
        return leader_of(topic) is not None

    until(f"{topic} is created", exists)


def view(*registered):
    """Kafka gives its clients any broker as the controller. Only the `registered` brokers have a znode."""
    client.wait_for_cluster(*ADDRESSES)
    return {"leader": f"KRaft controller {CONTROLLER}", "members": [ADDRESSES[broker] for broker in registered]}


def lose_only_replica(name, settings):
    create("single", SECOND)
    client.wait_for_cluster(*ADDRESSES)
    with run.fault(name, problem="part_without_leader", names="single-0"):
        brokers[SECOND].kill()
        # In dual write, Kafka still lists the dead broker.
        until("the partition is offline", lambda: leader_of("single") == NO_BROKER)

    restart(SECOND, settings)
    client.do("transfer single")
    client.do("delete single")
    run.settle()


with Run("Kafka", "3.9.1") as run:
    brokers = {broker: start_broker(run, broker) for broker in ADDRESSES}
    run.compile(jars="kafka", drivers="kafka")
    for process in brokers.values():
        wait_until_started(process)

    client = Client(run)
    client.wait_for_cluster(*ADDRESSES)
    create("orders", FIRST, SECOND)

    with run.healthy("controller waits for the brokers") as trial:
        controller = start_controller()
        controller.wait_for("to WAIT_FOR_BROKERS")
        trial.update(client.view(*ADDRESSES))

    with run.healthy("migration") as trial:
        for broker in ADDRESSES:
            restart(broker, MIGRATING)
        controller.wait_for("to DUAL_WRITE")
        trial.update(view(*ADDRESSES))

    with run.healthy("busy", seconds=3) as trial:
        for number in range(3):
            create(f"batch-{number}", SECOND, FIRST)
            client.do("transfer orders")
            client.do(f"delete batch-{number}")
            time.sleep(2)
        trial.update(view(*ADDRESSES))

    with run.fault("controller killed", problem="no_leader", names="KRaft controller"):
        controller.kill()
        assert "error" in client.ask(f"create refused {FIRST} {SECOND}")

    controller = start_controller()
    controller.wait_for("to DUAL_WRITE")
    create("after-restart", FIRST, SECOND)
    run.settle()
    with run.healthy("controller restarted", seconds=5) as trial:
        trial.update(view(*ADDRESSES))

    lose_only_replica("only replica killed in dual write", MIGRATING)

    with run.fault("controller znode deleted", problem="second_leader", names=str(CONTROLLER)):
        run.zk.delete(f"{ROOT}/controller")
        until("a broker is the controller", lambda: read("controller")["brokerid"] in ADDRESSES)
        time.sleep(10)
        create("lost", FIRST, SECOND)
        assert "lost" in run.children(f"{ROOT}/brokers/topics")

    controller.stop()
    controller = start_controller()
    controller.wait_for("to DUAL_WRITE")
    assert read("controller")["brokerid"] == CONTROLLER
    until("the topic is lost", lambda: "lost" not in run.children(f"{ROOT}/brokers/topics") and leader_of("lost") is None)

    # If the second controller has moved a partition's leader, the brokers ignore the older epoch of the KRaft controller.
    for broker in ADDRESSES:
        restart(broker, MIGRATING)
    client.do("transfer orders")
    with run.healthy("controller and brokers restarted", seconds=5) as trial:
        trial.update(view(*ADDRESSES))

    with run.healthy("znode of a broker deleted") as trial:
        create("kept", FIRST, SECOND)
        run.zk.delete(f"{ROOT}/brokers/ids/{FIRST}")
        trial.update(view(SECOND))
    assert leader_of("kept") == FIRST
    client.do("transfer kept")

    with run.healthy("brokers move to KRaft") as trial:
        for broker in ADDRESSES:
            restart(broker, WITH_KRAFT)
        trial.update(view())
    assert run.children(f"{ROOT}/brokers/ids") == []

    lose_only_replica("only replica killed in KRaft mode", WITH_KRAFT)

    with run.healthy("migration finished"):
        controller.stop()
        controller = start_controller(QUORUM)
        create("unseen", FIRST, SECOND)
    assert "unseen" not in run.children(f"{ROOT}/brokers/topics")

    with run.healthy("stopped", seconds=5):
        for process in (client.process, *brokers.values(), controller):
            process.stop()
