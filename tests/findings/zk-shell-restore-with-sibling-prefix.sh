#!/usr/bin/env bash
# zk-shell 1.3.4 cannot restore one subtree of its own JSON backup if the name of a sibling starts with the same letters, such as `app`
# beside `app-old`. It takes the sibling's znodes for children, and stops with a KeyError.
#
# Seen with ZooKeeper 3.9.6 and kazoo 2.11.0:
#   beside other: restored
#   beside app-old: KeyError
#
# Needs pip, and the server of `.ci/install test`. Fails if the behaviour changes.
set -euo pipefail
peers=$(cd "$(dirname "$0")/../../target/peers" && pwd)
work=$(mktemp -d)
port=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')

printf '%s\n' "dataDir=$work" "clientPort=$port" clientPortAddress=127.0.0.1 admin.enableServer=false >"$work/zoo.cfg"
java -cp "$peers/zookeeper/3.9.6/lib/*" org.apache.zookeeper.server.ZooKeeperServerMain "$work/zoo.cfg" >"$work/log" 2>&1 &
server=$!
trap 'kill $server; wait $server || true; rm -rf "$work"' EXIT

python3 -m pip install --quiet --target "$work/python" zk-shell==1.3.4 kazoo==2.11.0

PYTHONPATH=$work/python timeout 120 python3 -B - "127.0.0.1:$port" "$work" <<'PYTHON'
import logging
import subprocess
import sys

from kazoo.client import KazooClient

logging.disable()
hosts, work = sys.argv[1:]
client = KazooClient(hosts)
client.start(60)


def copy(source, target):
    command = [sys.executable, f"{work}/python/bin/zk-shell", hosts, "--run-once", f"cp {source} {target} true true"]
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True)


seen = []
for number, sibling in enumerate(["other", "app-old"]):
    for name in ["app", sibling]:
        client.create(f"/live{number}/{name}/config", b"1", makepath=True)

    backup = "json://" + f"{work}/{number}.json".replace("/", "!")
    assert copy(f"/live{number}", f"{backup}/live").returncode == 0
    restore = copy(f"{backup}/live/app", f"/restored{number}")

    is_restored = restore.returncode == 0 and client.get_children(f"/restored{number}") == ["config"]
    seen.append("restored" if is_restored else "KeyError" if "KeyError" in restore.stderr else restore.stderr)
    print(f"beside {sibling}: {seen[-1]}")

sys.exit(seen != ["restored", "KeyError"])
PYTHON
