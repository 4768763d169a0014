"""Two name nodes of HDFS, each with its failover controller. There is no data node, so the file system has only directories."""

import json
import shutil
import time
from pathlib import Path

from lab import ZOOKEEPER, Run, http, until
from yarn import configure_logs, write_site

HOSTS = {"nn1": "node-2", "nn2": "node-3"}
LOCK = "/hadoop-ha/files/ActiveStandbyElectorLock"
BREADCRUMB = "/hadoop-ha/files/ActiveBreadCrumb"
# Stands for the switch that cuts a host's power. Fencing fails without it.
POWER_SWITCH = Path("/mnt/power-switch")

NAME_NODE = "org.apache.hadoop.hdfs.server.namenode.NameNode"
CONTROLLER = "org.apache.hadoop.hdfs.tools.DFSZKFailoverController"
HA_ADMIN = "org.apache.hadoop.hdfs.tools.DFSHAAdmin"


def configure():
    configure_logs()
    for folder in ("classes/webapps/hdfs", "classes/webapps/static", "edits"):
        Path(folder).mkdir(parents=True)
    POWER_SWITCH.touch()

    write_site("core-site.xml", {"fs.defaultFS": "hdfs://files", "ha.zookeeper.quorum": ZOOKEEPER, "hadoop.tmp.dir": "/mnt/tmp"})
    settings = {
        "nameservices": "files",
        "nameservice.id": "files",
        "ha.namenodes.files": ",".join(HOSTS),
        "ha.namenode.id": "${nn.id}",
        "ha.automatic-failover.enabled": "true",
        "ha.fencing.methods": f"shell(ls {POWER_SWITCH})",
        "namenode.name.dir": "file:///mnt/${nn.id}",
        "namenode.shared.edits.dir": "file:///mnt/edits",
        **{f"namenode.rpc-address.files.{name}": f"{host}:8020" for name, host in HOSTS.items()},
        **{f"namenode.http-address.files.{name}": f"{host}:9870" for name, host in HOSTS.items()},
    }
    write_site("hdfs-site.xml", {f"dfs.{key}": value for key, value in settings.items()})


def java(log, name, *arguments):
    return run.java(log, "--add-opens=java.base/java.lang=ALL-UNNAMED", f"-Dnn.id={name}", *arguments)


def ha_state(name):
    try:
        text = http(f"http://{HOSTS[name]}:9870/jmx?qry=Hadoop:service=NameNode,name=NameNodeStatus")
    except OSError:
        return None
    beans = json.loads(text)["beans"] if text.startswith("{") else []
    return beans[0]["State"] if beans else None


def active_nodes():
    return [name for name in HOSTS if ha_state(name) == "active"]


def elected():
    """The name node that has the lock and is the only active one."""
    data, stat = run.zk.get(LOCK)
    names = active_nodes()
    has_taken_over = len(names) == 1 and names[0].encode() in data and run.zk.get(BREADCRUMB)[1].mzxid > stat.czxid
    return names[0] if has_taken_over else None


def other(name):
    (standby,) = HOSTS.keys() - {name}
    return standby


def start(name):
    nodes[name] = java(name, name, NAME_NODE)
    until(f"{name} runs", lambda: ha_state(name) == "standby")
    controllers[name] = java(f"zkfc-{name}", name, CONTROLLER)
    controllers[name].wait_for("Successfully transitioned")


def kill_host(name):
    controllers[name].kill()
    nodes[name].kill()


def fencing_failures(name):
    return len(controllers[name].lines("Unable to fence service by any configured method"))


def make_directory(name, path):
    return json.loads(http(f"http://{HOSTS[name]}:9870/webhdfs/v1{path}?op=MKDIRS&user.name=root", "PUT")).get("boolean")


def delete_lock():
    run.zk.delete(LOCK)
    return until("a name node is elected", elected)


with Run("Hadoop", "3.4.2") as run:
    nodes, controllers = {}, {}
    configure()
    java("format", "nn1", NAME_NODE, "-format").finish()
    shutil.copytree("nn1", "nn2")
    java("format-zk", "nn1", CONTROLLER, "-formatZK").finish()
    start("nn1")
    start("nn2")

    with run.healthy("idle") as trial:
        trial["leader"] = until("a name node is elected", elected)

    with run.healthy("busy", seconds=3):
        for number in range(20):
            assert make_directory(elected(), f"/day-{number}")
            time.sleep(0.5)

    with run.healthy("failover by command", seconds=10) as trial:
        old = elected()
        java("failover", old, HA_ADMIN, "-failover", old, other(old)).finish("successful")
        trial["leader"] = until("the standby is active", elected)
        assert trial["leader"] == other(old)

    with run.healthy("leader killed") as trial:
        old = elected()
        kill_host(old)
        until("the standby is active", lambda: elected() == other(old))
        assert controllers[other(old)].lines("Fencing successful")
        trial["leader"] = other(old)
    start(old)

    old = elected()
    with run.fault("fencing fails", problem="failed_takeover", names=old):
        POWER_SWITCH.unlink()
        kill_host(old)
        until("the standby has tried three times", lambda: fencing_failures(other(old)) >= 3)
    assert active_nodes() == [] and old.encode() in run.zk.get(BREADCRUMB)[0]

    POWER_SWITCH.touch()
    until("the standby is active", lambda: elected() == other(old))
    run.settle(15)

    with run.healthy("fencing repaired") as trial:
        assert make_directory(other(old), "/repaired")
        start(old)
        trial["leader"] = other(old)

    with run.fault("lock deleted again and again", problem="leader_flapping", seconds=5):
        for _ in range(13):
            delete_lock()
            time.sleep(3)
    run.settle(62)

    # Without the breadcrumb, the next active node does not know whom to fence.
    with run.healthy("breadcrumb deleted", seconds=10) as trial:
        old = elected()
        POWER_SWITCH.unlink()
        run.zk.delete(BREADCRUMB)
        kill_host(old)
        until("the standby is active", lambda: elected() == other(old))
        assert controllers[other(old)].lines("No old node to fence")
        trial["leader"] = other(old)

    # stop-dfs.sh stops the name nodes first. That leaves the same tree as their crash, which is therefore no fault here.
    with run.healthy("stopped"):
        nodes[other(old)].stop()
        until("the controller has left the election", lambda: not run.zk.exists(LOCK))
        controllers[other(old)].stop()
        assert run.zk.exists(BREADCRUMB)
