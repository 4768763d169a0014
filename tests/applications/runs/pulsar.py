"""Pulsar at `/` with two brokers and a bookie."""

import json
import socket
import time
from pathlib import Path

from lab import HOST, ZOOKEEPER, Run, http, until

TOPICS = ("orders", "payments", "invoices", "refunds")

PACKAGES = ("java.io", "java.nio", "sun.nio.ch", "java.util.zip", "sun.net", "jdk.internal.platform")
OPTIONS = [
    "-XX:MaxDirectMemorySize=400m",
    "-Djava.net.preferIPv4Stack=true",
    "-Dlog4j2.level=INFO",
    *(f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in PACKAGES),
]

BOOKIE_SETTINGS = f"""\
advertisedAddress={HOST}
metadataServiceUri=zk+hierarchical://{ZOOKEEPER}/ledgers
zkTimeout=30000
journalDirectories=journal
ledgerDirectories=ledgers
journalSyncData=false
"""

BROKER_SETTINGS = f"""\
clusterName=east
metadataStoreUrl=zk:{ZOOKEEPER}
configurationMetadataStoreUrl=zk:{ZOOKEEPER}
metadataStoreSessionTimeoutMillis=10000
webServicePort=8080
brokerServicePort=6650
managedLedgerDefaultEnsembleSize=1
managedLedgerDefaultWriteQuorum=1
managedLedgerDefaultAckQuorum=1
loadBalancerOverrideBrokerNicSpeedGbps=1
"""


def create_cluster():
    stores = ["--metadata-store", f"zk:{ZOOKEEPER}", "--configuration-metadata-store", f"zk:{ZOOKEEPER}"]
    urls = ["--web-service-url", "http://node-2:8080", "--broker-service-url", "pulsar://node-2:6650"]
    run.java("setup", *OPTIONS, "org.apache.pulsar.PulsarClusterMetadataSetup", "--cluster", "east", *stores, *urls).finish()


def start_bookie():
    Path("bookie.conf").write_text(BOOKIE_SETTINGS)
    process = run.java("bookie", *OPTIONS, "org.apache.bookkeeper.server.Main", "-c", "bookie.conf")
    until("the bookie is available", lambda: f"{HOST}:3181" in run.children("/ledgers/available"))
    return process


def start_broker(host):
    Path(f"{host}.conf").write_text(f"{BROKER_SETTINGS}advertisedAddress={host}\nbindAddress={socket.gethostbyname(host)}\n")
    process = run.java(host, *OPTIONS, "org.apache.pulsar.PulsarBrokerStarter", "--broker-conf", f"{host}.conf")
    process.wait_for("messaging service is ready")
    return process


def admin(path):
    """Calls the admin API of the broker that this run does not kill."""
    return json.loads(http(f"http://node-3:8080/admin/v2/{path}"))


def view():
    return {"leader": admin("brokers/leaderBroker").get("brokerId"), "members": sorted(admin("brokers/east"))}


def deliver():
    for topic in TOPICS:
        client.ask(topic, "^delivered")


with Run("Pulsar", "4.0.7") as run:
    run.compile()
    create_cluster()
    bookie = start_bookie()
    first = start_broker("node-2")
    second = start_broker("node-3")
    client = run.java("client", *OPTIONS, "PulsarPeer", "pulsar://node-2:6650,node-3:6650")

    with run.healthy("idle") as trial:
        trial.update(view())
        assert trial["leader"] == "node-2:8080" and trial["members"] == ["node-2:8080", "node-3:8080"], trial

    with run.healthy("busy", seconds=3):
        deadline = time.monotonic() + 25
        while time.monotonic() < deadline:
            deliver()

    with run.healthy("leader killed") as trial:
        first.kill()
        until("the second broker leads alone", lambda: view() == {"leader": "node-3:8080", "members": ["node-3:8080"]})
        deliver()
        trial.update(view())

    with run.healthy("stopped"):
        for process in (client, second, bookie):
            process.stop()
        until("ZooKeeper has removed the container of the brokers", lambda: not run.zk.exists("/loadbalance/brokers"))
