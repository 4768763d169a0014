"""HBase with two masters and a region server, on the local file system: a failover, a disabled peer, and the loss of all masters."""

import json
import re
import time
from pathlib import Path

from lab import HOST, ZOOKEEPER, Run, until

ROOT = "/wide-store"
SETTINGS = {
    "hbase.rootdir": "file:///mnt/hbase",
    "hbase.tmp.dir": "/mnt/tmp",
    "hbase.cluster.distributed": "true",
    # The local file system cannot sync a log as HDFS does.
    "hbase.unsafe.stream.capability.enforce": "false",
    "hbase.wal.provider": "filesystem",
    "hbase.zookeeper.quorum": ZOOKEEPER,
    "zookeeper.znode.parent": ROOT,
    "zookeeper.session.timeout": 10_000,
    "hbase.master.info.port": -1,
    "hbase.regionserver.info.port": -1,
    "hbase.regionserver.handler.count": 5,
    "hbase.client.retries.number": 5,
}
LOGGING = """\
log4j.rootLogger=INFO,out
log4j.appender.out=org.apache.log4j.ConsoleAppender
log4j.appender.out.layout=org.apache.log4j.PatternLayout
log4j.appender.out.layout.ConversionPattern=%d{HH:mm:ss} %p %c{1} %m%n
"""
OPENED_PACKAGES = "java.lang java.lang.reflect java.nio java.util java.util.concurrent jdk.internal.misc jdk.internal.ref sun.nio.ch"
OPTIONS = [f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in OPENED_PACKAGES.split()]


def replace_builder(path, data):
    """A region server publishes the git address and the login of the person who built HBase. Both are protobuf strings."""
    if not path.startswith(f"{ROOT}/rs/"):
        return data

    pattern = rb"\x12\x35git://.{47}(\x1a\x28\w{40})\x22\x08.{8}"
    neutral = b"\x12\x35git://build-01.example.org/home/builder1/tmp/RM/hbase\\1\x22\x08builder1"
    data, count = re.subn(pattern, neutral, data)
    assert count == 1, f"{path} has an unknown format"
    return data


def configure():
    """HBase reads both files from the class path."""
    properties = "".join(f"<property><name>{name}</name><value>{value}</value></property>\n" for name, value in SETTINGS.items())
    Path("classes").mkdir()
    Path("classes/hbase-site.xml").write_text(f"<configuration>\n{properties}</configuration>\n")
    Path("classes/log4j.properties").write_text(LOGGING)


def start_master(port):
    main = "org.apache.hadoop.hbase.master.HMaster"
    masters[f"{HOST}:{port}"] = run.java(f"master-{port}", *OPTIONS, main, f"-Dhbase.master.port={port}", "start")


def ask(command):
    return json.loads(client.ask(command, "^reply ").removeprefix("reply "))


def do(command):
    reply = ask(command)
    assert "error" not in reply, f"{command}: {reply}"


def wait_for_master():
    until("a master is active", lambda: any(master.lines("Master has completed initialization") for master in masters.values()))


def view():
    def has_all_masters():
        status = ask("status")
        return "error" not in status and {status["master"], *status["backup_masters"]} == set(masters) and status

    status = until("HBase lists the running masters", has_all_masters)
    return {"leader": status["master"], "members": status["region_servers"] + status["backup_masters"]}


with Run("HBase", "2.6.4", scrub=replace_builder) as run:
    configure()
    masters = {}
    start_master(16000)
    start_master(16001)
    region_server = run.java("region-server", *OPTIONS, "org.apache.hadoop.hbase.regionserver.HRegionServer", "start")
    run.compile()
    wait_for_master()

    client = run.java("client", *OPTIONS, "HBasePeer")
    view()
    do("create orders")

    with run.healthy("idle") as trial:
        trial.update(view())

    with run.healthy("busy", seconds=3) as trial:
        end = time.monotonic() + 25
        while time.monotonic() < end:
            table = f"batch_{time.time_ns()}"
            for command in (f"create {table}", f"write {table}", "write orders", "snapshot orders", f"drop {table}"):
                do(command)
            time.sleep(2)
        trial.update(view())

    with run.healthy("leader killed") as trial:
        masters.pop(view()["leader"]).kill()
        wait_for_master()
        trial.update(view())
        do("create invoices")

    with run.fault("replication peer disabled", problem="backlog", names="archive"):
        do(f"add-disabled-peer archive {ZOOKEEPER}:/archive-store")
        for _ in range(4):
            do("write orders")
            do("roll-logs")
        until("the rolled logs are queued", lambda: ask("status")["queued_logs"] >= 5)

    do("remove-peer archive")
    run.settle()
    with run.healthy("peer removed", seconds=5) as trial:
        trial.update(view())

    with run.fault("all masters killed", problem="no_leader"):
        masters.popitem()[1].kill()
        until("the master's session expires", lambda: not run.zk.exists(f"{ROOT}/master"))
        assert "error" in ask("status")

    start_master(16002)
    wait_for_master()
    run.settle()
    with run.healthy("recovered", seconds=5) as trial:
        trial.update(view())
        do("write orders")

    with run.healthy("stopped"):
        for process in (client, region_server, *masters.values()):
            process.stop()
