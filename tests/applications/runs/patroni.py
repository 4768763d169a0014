"""Two members of Patroni, each with its PostgreSQL server."""

import contextlib
import json
import os
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

from lab import DOWNLOADS, ZOOKEEPER, Run, until

HOSTS = {"pg1": "node-2", "pg2": "node-3"}
ROOT = "/service/orders"
POSTGRESQL = DOWNLOADS / "postgresql/bin"
ENVIRONMENT = {"PYTHONPATH": str(DOWNLOADS / "patroni"), "LC_ALL": "C.UTF-8"}
# PostgreSQL refuses to run as root.
UNPRIVILEGED = ["unshare", "--map-user=1000", "--map-group=1000"]


def start(name):
    host = HOSTS[name]
    settings = {
        "scope": "orders",
        "name": name,
        "zookeeper": {"hosts": [ZOOKEEPER]},
        "restapi": {"listen": f"{host}:8008", "connect_address": f"{host}:8008"},
        "bootstrap": {
            "dcs": {"ttl": 20, "loop_wait": 2, "retry_timeout": 9, "postgresql": {"use_pg_rewind": True}},
            "initdb": ["data-checksums", "no-sync"],
        },
        "postgresql": {
            "listen": f"{host}:5432",
            "connect_address": f"{host}:5432",
            "bin_dir": str(POSTGRESQL),
            "data_dir": f"/mnt/{name}",
            "pgpass": f"/mnt/{name}.pgpass",
            "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replica", "password": "example"}},
            "pg_hba": ["host all all all trust", "host replication all all trust"],
            "parameters": {"unix_socket_directories": "", "shared_buffers": "16MB", "fsync": "off"},
            "basebackup": {"checkpoint": "fast"},
        },
    }
    Path(f"{name}.yml").write_text(json.dumps(settings))
    members[name] = run.start(name, *UNPRIVILEGED, sys.executable, "-B", "-m", "patroni", f"{name}.yml", env=ENVIRONMENT)


def patronictl(*arguments):
    command = [sys.executable, "-B", "-c", "import patroni.ctl; patroni.ctl.ctl()", "-c", "pg1.yml", *arguments]
    return "\n".join(run.start(f"patronictl-{arguments[0]}", *command, env=ENVIRONMENT).finish())


def query(name, statement):
    """Runs an SQL statement, and returns its output, or `None` if it fails."""
    server = f"host={HOSTS[name]} user=postgres connect_timeout=10"
    result = subprocess.run([POSTGRESQL / "psql", server, "-Atc", statement], capture_output=True, text=True)
    return result.stdout.strip() if result.returncode == 0 else None


def writers():
    return [name for name in HOSTS if query(name, "CREATE TEMP TABLE probe ()")]


def report(name):
    return json.loads(run.zk.get(f"{ROOT}/members/{name}")[0])


def wait_for_primary(name):
    until(f"{name} is the primary", lambda: run.zk.get(f"{ROOT}/leader")[0].decode() == name and writers() == [name])


def wait_for_replica(name):
    until(f"{name} follows", lambda: report(name).get("replication_state") == "streaming")


def crash_postgresql(name):
    os.kill(int(Path(name, "postmaster.pid").read_text().split()[0]), signal.SIGQUIT)
    until(f"the PostgreSQL of {name} has ended", lambda: not Path(name, "postmaster.pid").exists())


def kill_primary(name):
    members[name].kill()
    assert writers() == [name], "PostgreSQL outlives its Patroni"
    crash_postgresql(name)


def reap_servers():
    """As the first process of its namespace, this script inherits each PostgreSQL server. Patroni takes a zombie for a running one."""
    while True:
        for stat in Path("/proc").glob("[0-9]*/stat"):
            with contextlib.suppress(OSError):
                if "(postgres) Z 1 " in stat.read_text():
                    os.waitpid(int(stat.parent.name), 0)
        time.sleep(0.5)


with Run("Patroni", "4.1.5") as run:
    threading.Thread(target=reap_servers, daemon=True).start()
    members = {}
    start("pg1")
    wait_for_primary("pg1")
    start("pg2")
    wait_for_replica("pg2")

    with run.healthy("idle") as trial:
        trial.update(leader="pg1", members=["pg1", "pg2"])

    with run.healthy("busy", seconds=3):
        assert query("pg1", "CREATE TABLE orders (id int)")
        for number in range(20):
            assert query("pg1", f"INSERT INTO orders VALUES ({number})")
            time.sleep(0.5)

    with run.healthy("znodes deleted", seconds=5) as trial:
        run.zk.delete(f"{ROOT}/members/pg2")
        wait_for_replica("pg2")
        for _ in range(3):
            run.zk.delete(f"{ROOT}/leader")
            wait_for_primary("pg1")
            time.sleep(3)
        assert not members["pg2"].lines("promoted self")
        trial.update(leader="pg1", members=["pg1", "pg2"])

    with run.healthy("switchover", seconds=10) as trial:
        patronictl("switchover", "--force", "--leader", "pg1", "--candidate", "pg2")
        wait_for_primary("pg2")
        wait_for_replica("pg1")
        trial.update(leader="pg2", members=["pg1", "pg2"])

    with run.healthy("servers restart and crash") as trial:
        assert "Success" in patronictl("restart", "--force", "orders")
        wait_for_replica("pg1")
        crash_postgresql("pg1")
        until("Patroni has started it again", lambda: query("pg1", "SELECT 1"))
        trial.update(leader="pg2", members=["pg1", "pg2"])

    with run.healthy("leader killed") as trial:
        kill_primary("pg2")
        wait_for_primary("pg1")
        start("pg2")
        wait_for_replica("pg2")
        trial.update(leader="pg1", members=["pg1", "pg2"])

    with run.healthy("paused, and the primary's Patroni stopped"):
        patronictl("pause", "--wait")
        members["pg1"].stop()
        until("its znodes are gone", lambda: not run.zk.exists(f"{ROOT}/leader"))
        assert writers() == ["pg1"]
    start("pg1")
    wait_for_primary("pg1")

    with run.fault("paused, and the primary's server dies", problem="failed_member", names="pg1"):
        crash_postgresql("pg1")
        until("pg1 says so", lambda: report("pg1")["state"] == "stopped")
    assert writers() == []

    patronictl("resume", "--wait")
    primary = until("a server takes writes", writers)[0]
    (replica,) = HOSTS.keys() - {primary}
    wait_for_replica(replica)
    run.settle(15)

    with run.healthy("resumed", seconds=10) as trial:
        trial.update(leader=primary, members=["pg1", "pg2"])

    overrides = Path(replica, "postgresql.auto.conf")
    with run.fault("the replica cannot start", problem="failed_member", names=replica):
        overrides.write_text("shared_preload_libraries = 'not_installed'\n")
        crash_postgresql(replica)
        until(f"{replica} says so", lambda: report(replica)["state"] == "start failed")

    with run.fault("then the primary is killed", problem="failed_member", names=replica):
        kill_primary(primary)
        until("the leader is gone", lambda: not run.zk.exists(f"{ROOT}/leader"))
    assert writers() == []

    overrides.write_text("")
    wait_for_primary(replica)
    primary, replica = replica, primary
    start(replica)
    wait_for_replica(replica)
    run.settle(15)

    with run.healthy("replica repaired", seconds=10) as trial:
        trial.update(leader=primary, members=["pg1", "pg2"])

    with run.fault("the only replica lags too far", problem="no_leader", names="primary"):
        receiver = int(query(replica, "SELECT pid FROM pg_stat_wal_receiver"))
        os.kill(receiver, signal.SIGSTOP)
        position = int(query(primary, "SELECT pg_current_wal_lsn() - '0/0'"))
        assert query(primary, "INSERT INTO orders SELECT generate_series(1, 300000)")
        until("Patroni knows", lambda: json.loads(run.zk.get(f"{ROOT}/status")[0])["optime"] > position + 15_000_000)

        kill_primary(primary)
        os.kill(receiver, signal.SIGTERM)
        os.kill(receiver, signal.SIGCONT)
        members[replica].wait_for("exceeds maximum replication lag")
    assert writers() == []

    patronictl("failover", "--force", "--candidate", replica)
    wait_for_primary(replica)
    assert query(replica, "SELECT count(*) FROM orders") == "20", "the last transaction is lost"
    run.settle()

    with run.healthy("stopped"):
        members[replica].stop()
