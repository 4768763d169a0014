"""Two clients of Vitess' topology server: an election, and locks of a keyspace, a shard and a name. No tablet runs."""

import time

from lab import DOWNLOADS, HOST, OBSERVATION_SECONDS, ZOOKEEPER, Run, until

ROOT = "/db/vt"
ELECTION = f"{ROOT}/global/elections/vtctld"
SHARD_LOCK = f"{ROOT}/global/keyspaces/commerce/shards/-80/locks"


def ask(client, command):
    return client.ask(command, f"^> {command}: ").partition(": ")[2]


def start(run, port):
    client = run.start(f"vtctld-{port}", DOWNLOADS / "vitess/driver", ZOOKEEPER, ROOT, f"{HOST}:{port}")
    client.wait_for("^> ready")
    return client


with Run("Vitess", "0.24.4") as run:
    # An election does not create the root.
    run.zk.ensure_path(f"{ROOT}/global")
    first, second = start(run, 15001), start(run, 15002)
    ask(first, "create")

    ask(first, "campaign")
    first.wait_for("^> leads")
    ask(second, "campaign")
    until("the second one stands by", lambda: len(run.children(ELECTION)) == 2)

    # Vitess knows only the leader, so no trial has members.
    with run.healthy("idle") as trial:
        trial["leader"] = ask(second, "leader")

    with run.healthy("busy", seconds=3) as trial:
        end = time.monotonic() + OBSERVATION_SECONDS
        while time.monotonic() < end:
            for command in "lock keyspace", "lock shard", "lock name":
                count = len(first.lines(f"^> {command}: "))
                ask(second, command)
                first.send(command)
                time.sleep(0.5)

                ask(second, "unlock")
                first.wait_for(f"^> {command}: ", count + 1)
                ask(first, "unlock")
        trial["leader"] = ask(second, "leader")

    with run.fault("stuck lock", problem="held_long", names="-80"):
        ask(first, "lock shard")
        holds = len(second.lines("^> lock shard: "))
        second.send("lock shard")
        until("the second one waits", lambda: len(run.children(SHARD_LOCK)) == 2)
    assert len(second.lines("^> lock shard: ")) == holds

    ask(first, "unlock")
    second.wait_for("^> lock shard: ", holds + 1)
    ask(second, "unlock")
    run.settle()
    with run.healthy("recovered", seconds=10) as trial:
        trial["leader"] = ask(second, "leader")

    with run.healthy("leader killed") as trial:
        first.kill()
        second.wait_for("^> leads")
        trial["leader"] = ask(second, "leader")

    with run.healthy("stopped"):
        second.stop()
