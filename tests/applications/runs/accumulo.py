"""Accumulo with two managers, a tablet server and a garbage collector. Its ACLs hide some znodes from the recorder and the console."""

import time
from pathlib import Path

from lab import ZOOKEEPER, Run, until

# The service `external` sends compactions to a compactor, and none runs.
SERVER_SETTINGS = f"""\
instance.volumes=file:///mnt/accumulo
instance.zookeeper.host={ZOOKEEPER}
instance.zookeeper.timeout=10s
instance.secret=test
tserver.memory.maps.native.enabled=false
tserver.memory.maps.max=32M
tserver.cache.data.size=8M
tserver.cache.index.size=8M
tserver.cache.summary.size=8M
tserver.wal.max.size=16M
tserver.compaction.major.delay=2s
tserver.compaction.major.service.external.planner=org.apache.accumulo.core.spi.compaction.DefaultCompactionPlanner
tserver.compaction.major.service.external.planner.opts.executors=[{{"name":"all","type":"external","queue":"large"}}]
"""

CLIENT_SETTINGS = f"""\
instance.name=ledger
instance.zookeepers={ZOOKEEPER}
auth.type=password
auth.principal=root
auth.token=test
"""

HADOOP_SETTINGS = """\
<configuration>
  <property><name>fs.file.impl</name><value>org.apache.hadoop.fs.RawLocalFileSystem</value></property>
</configuration>
"""


def accumulo(name, *arguments):
    return run.java(name, "-Dlog4j2.level=INFO", "org.apache.accumulo.start.Main", *arguments)


def start_manager(host):
    """Starts a manager, and waits until it is a candidate in the election."""
    candidates = set(run.children(f"{root}/managers/lock"))
    process = accumulo(f"manager-{host}", "manager", "-a", host)
    until(f"the manager on {host} is a candidate", lambda: set(run.children(f"{root}/managers/lock")) - candidates)
    return process


def ask(command):
    return client.ask(command, "^> ").removeprefix("> ")


def use_table(table):
    """Creates, compacts and deletes a table. Each step is a transaction of the manager."""
    for command in (f"create {table} default", f"compact {table}", f"delete {table}"):
        ask(command)


def view():
    return {"leader": ask("managers"), "members": ask("servers").split()}


with Run("Accumulo", "2.1.4", secrets="/users/[^/]+$|/delegation_token_keys/") as run:
    run.compile()
    Path("classes/accumulo.properties").write_text(SERVER_SETTINGS)
    Path("classes/core-site.xml").write_text(HADOOP_SETTINGS)
    Path("client.properties").write_text(CLIENT_SETTINGS)

    accumulo("init", "init", "--instance-name", "ledger", "--password", "test").finish()
    root = "/accumulo/" + run.zk.get("/accumulo/instances/ledger")[0].decode()

    tablet_server = accumulo("tserver", "tserver", "-a", "node-4")
    first = start_manager("node-2")
    second = start_manager("node-3")
    collector = accumulo("gc", "gc", "-a", "node-5")
    client = run.java("client", "AccumuloPeer", "client.properties")
    ask("create orders external")
    until("the garbage collector has its lock", lambda: run.children(f"{root}/gc/lock"))

    with run.healthy("idle") as trial:
        trial.update(view())
        assert trial["leader"] == "node-2:9999" and trial["members"] == ["node-4:9997"], trial

    with run.healthy("busy", seconds=3):
        deadline = time.monotonic() + 25
        while time.monotonic() < deadline:
            use_table("scratch")

    with run.healthy("leader killed") as trial:
        first.kill()
        until("the standby leads", lambda: ask("managers") == "node-3:9999")
        use_table("scratch")
        trial.update(view())

    with run.fault("blocked table lock", problem="held_long") as trial:
        locks = f"{root}/table_locks/1"
        ask("start-compaction orders")
        until("the compaction has its lock", lambda: run.children(locks))
        ask("start-offline orders")
        until("the second transaction waits", lambda: len(run.children(locks)) == 2)

        summary = accumulo("fate", "admin", "fate", "--summary")
        (holder,) = summary.finish(r"TABLE_COMPACT.*held:\[.*R:\(1,t:orders\).*waiting:\[\]")
        assert summary.lines(r"TABLE_OFFLINE.*waiting:\[W:\(1,t:orders\)")
        trial["names"] = holder.split()[1]

    assert ask("is-online orders") == "true"
    ask("use-service orders default")
    client.wait_for("^offline: orders")
    run.settle()

    with run.healthy("table lock released", seconds=10) as trial:
        trial.update(view())

    with run.fault("all managers killed", problem="no_leader", names="manager"):
        second.kill()
        until("the client finds no manager", lambda: not ask("managers"))
        assert ask("servers")

    first = start_manager("node-2")
    use_table("scratch")
    run.settle()

    with run.healthy("recovered", seconds=10) as trial:
        trial.update(view())

    with run.healthy("stopped", seconds=30):
        for process in (client, collector, tablet_server, first):
            process.stop()
