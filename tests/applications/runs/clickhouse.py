"""Two processes with ClickHouse's engine (chdb). It has no port for replication, so of its users of ZooKeeper only KeeperMap works:
the replica of a table never becomes active, and the creation of a Replicated database fails halfway.
"""

import json
import sys
import time
from pathlib import Path

from lab import DOWNLOADS, PEERS, Run

SETTINGS = """\
<clickhouse>
  <zookeeper>
    <node><host>127.0.0.1</host><port>2181</port></node>
    <session_timeout_ms>10000</session_timeout_ms>
  </zookeeper>
  <macros><shard>01</shard><replica>{name}</replica></macros>
  <keeper_map_path_prefix>/maps</keeper_map_path_prefix>
</clickhouse>
"""

CREATE_MAP = "CREATE TABLE shop.stock (item String, amount UInt32) ENGINE = KeeperMap('/stock') PRIMARY KEY item"
CREATE_DATABASE = "CREATE DATABASE reports ENGINE = Replicated('/olap/databases/reports', '{shard}', '{replica}')"
CREATE_TABLE = "CREATE TABLE shop.events (id UInt32) ENGINE = ReplicatedMergeTree('/olap/tables/{shard}/events', '{replica}') ORDER BY id"


def start(name):
    Path(f"{name}.xml").write_text(SETTINGS.format(name=name))
    environment = {"PYTHONPATH": str(DOWNLOADS / "clickhouse")}
    process = run.start(name, sys.executable, PEERS / "clickhouse/replica.py", name, f"{name}.xml", env=environment)

    query(process, "CREATE DATABASE shop")
    query(process, CREATE_MAP)
    return process


def ask(process, statement):
    return process.ask(statement, "^> ").removeprefix("> ")


def query(process, statement):
    answer = ask(process, statement)
    assert not answer.startswith("failed"), answer
    return json.loads(answer)


def use_map(writer, reader, amount):
    query(writer, f"INSERT INTO shop.stock VALUES ('pen', {amount}), ('order-{amount}', 1)")
    assert query(reader, "SELECT amount FROM shop.stock WHERE item = 'pen'") == [[amount]]
    query(reader, f"DELETE FROM shop.stock WHERE item = 'order-{amount}'")


with Run("ClickHouse", "26.9.2") as run:
    first = start("replica-1")
    second = start("replica-2")
    use_map(first, second, 0)

    with run.healthy("idle"):
        pass

    with run.healthy("busy", seconds=3):
        deadline = time.monotonic() + 25
        while time.monotonic() < deadline:
            use_map(first, second, int(deadline - time.monotonic()) + 1)

    with run.healthy("member killed"):
        second.kill()
        use_map(first, first, 100)

    with run.fault("replica never becomes active", problem="inactive_member", names=first.name):
        assert "NO_ELEMENTS_IN_CONFIG" in ask(first, CREATE_DATABASE)
        query(first, CREATE_TABLE)
        assert query(first, "SELECT is_readonly, active_replicas FROM system.replicas") == [[1, 0]]
        assert "TABLE_IS_READ_ONLY" in ask(first, "INSERT INTO shop.events SETTINGS insert_keeper_max_retries = 0 VALUES (1)")

    query(first, "DROP TABLE shop.events SYNC")
    run.settle()

    with run.healthy("table dropped", seconds=10):
        use_map(first, first, 101)

    with run.healthy("stopped"):
        first.stop()
