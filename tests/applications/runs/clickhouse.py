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
TABLES = "/olap/tables/01"
LOST_TABLES = ("clicks", "orders", "views")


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


def create_table(process, table):
    query(process, f"CREATE TABLE shop.{table} (id UInt32) ENGINE = ReplicatedMergeTree('{TABLES}/{table}', '{{replica}}') ORDER BY id")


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
        create_table(first, "events")
        assert query(first, "SELECT is_readonly, active_replicas FROM system.replicas") == [[1, 0]]
        assert "TABLE_IS_READ_ONLY" in ask(first, "INSERT INTO shop.events SETTINGS insert_keeper_max_retries = 0 VALUES (1)")

    query(first, "DROP TABLE shop.events SYNC")
    run.settle()

    with run.healthy("table dropped", seconds=10):
        use_map(first, first, 101)

    with run.fault("server with several tables is gone", problem="inactive_member", names="replica-3"):
        third = start("replica-3")
        for table in LOST_TABLES:
            create_table(third, table)
        third.kill()

    new = start("replica-4")

    # The short form drops a replica only from the tables of the server that runs it.
    query(new, "SYSTEM DROP REPLICA 'replica-3'")
    assert all(run.children(f"{TABLES}/{table}/replicas") == ["replica-3"] for table in LOST_TABLES)

    create_table(new, "orders")
    for table in LOST_TABLES:
        query(new, f"SYSTEM DROP REPLICA 'replica-3' FROM ZKPATH '{TABLES}/{table}'")
    assert run.children(TABLES) == ["orders"]
    assert run.children(f"{TABLES}/orders/replicas") == [new.name]

    query(new, "DROP TABLE shop.orders SYNC")
    run.settle()

    with run.healthy("replica dropped", seconds=5):
        pass

    with run.healthy("stopped"):
        first.stop()
        new.stop()
