"""BookKeeper with three bookies and two copies of each ledger: the loss of one bookie is repaired, and that of a second cannot be."""

import json
import time
from pathlib import Path

from lab import HOST, ZOOKEEPER, Run, until

METADATA = f"zk+hierarchical://{ZOOKEEPER}/journal-store"
BOOKIES = [f"{HOST}:{port}" for port in (3181, 3182, 3183)]
OPTIONS = [
    "-XX:MaxDirectMemorySize=256m",
    "-Djava.net.preferIPv4Stack=true",
    "--add-opens=java.base/java.io=ALL-UNNAMED",
    "--add-opens=java.base/java.nio=ALL-UNNAMED",
]


def configure(bookie):
    """Returns the name of the file."""
    host, port = bookie.split(":")
    Path(f"bookie-{port}.conf").write_text(f"""\
advertisedAddress={host}
bookiePort={port}
metadataServiceUri={METADATA}
zkTimeout=10000
journalDirectories=bookie-{port}/journal
ledgerDirectories=bookie-{port}/ledgers
journalSyncData=false
journalPreAllocSizeMB=1
autoRecoveryDaemonEnabled=true
diskUsageThreshold=0.999
diskUsageWarnThreshold=0.998
""")
    return f"bookie-{port}.conf"


def start_bookie(bookie):
    file = configure(bookie)
    return run.java(Path(file).stem, *OPTIONS, "org.apache.bookkeeper.server.Main", "-c", file)


def ask(command):
    return json.loads(client.ask(command, "^reply ").removeprefix("reply "))


def view():
    """Waits until a running bookie is the auditor, and all copies are on running bookies."""

    def is_repaired():
        status = ask("status")
        has_bookies = status["bookies"] == sorted(bookies) and status["auditor"] in bookies
        has_copies = set(status["in_use"]) <= set(bookies) and not status["underreplicated"]
        return has_bookies and has_copies and status

    status = until("all ledgers have their copies", is_repaired)
    return {"leader": status["auditor"], "members": status["bookies"]}


with Run("BookKeeper", "4.18.2") as run:
    run.java("shell", *OPTIONS, "org.apache.bookkeeper.bookie.BookieShell", "-conf", configure(BOOKIES[0]), "initnewcluster").finish()
    bookies = {bookie: start_bookie(bookie) for bookie in BOOKIES}
    run.compile()
    until("all bookies vote", lambda: len(run.children("/journal-store/underreplication/auditorelection")) == len(BOOKIES))

    client = run.java("client", *OPTIONS, "BookKeeperPeer", METADATA)
    first_auditor = view()["leader"]
    ledgers = [ask("write") for _ in range(3)]
    while first_auditor not in ask("status")["in_use"]:
        ledgers.append(ask("write"))

    with run.healthy("idle") as trial:
        trial.update(view())

    with run.healthy("busy", seconds=3) as trial:
        end = time.monotonic() + 25
        while time.monotonic() < end:
            ledger = ask("write")
            time.sleep(1)
            assert ask(f"read {ledger}")
            ask(f"delete {ledger}")
        trial.update(view())

    with run.healthy("leader killed") as trial:
        bookies.pop(first_auditor).kill()
        trial.update(view())

    [lost] = set(bookies) - {view()["leader"]}
    with run.fault("no bookie for a second copy", problem="backlog"):
        bookies.pop(lost).kill()
        until("all ledgers lack a copy", lambda: sorted(ask("status")["underreplicated"]) == ledgers)
    assert sorted(ask("status")["underreplicated"]) == ledgers

    bookies[lost] = start_bookie(lost)
    view()
    run.settle()
    with run.healthy("recovered", seconds=5) as trial:
        assert all(ask(f"read {ledger}") for ledger in ledgers)
        trial.update(view())

    with run.healthy("stopped"):
        # Stop all bookies at once. If they stopped in turn, the last would mark the ledgers of the first as under-replicated.
        processes = (client, *bookies.values())
        for process in processes:
            process.child.terminate()
        for process in processes:
            process.stop()
