#!/usr/bin/env bash
# Zuul 14.3.0: `ZooKeeperNodepool.getNode` cannot return a node that is not in its cache. It reads the znode, but passes the bytes to
# `Node.updateFromDict` without decoding the JSON. So each valid node raises a TypeError, while `getNode` of a missing node returns None.
#
# Seen with ZooKeeper 3.9.5:
#   missing node: None
#   stored node: TypeError
#
# Needs `.ci/install ecosystem`. Fails if the behaviour changes.
set -euo pipefail
peers=$(cd "$(dirname "$0")/../../target/peers" && pwd)
work=$(mktemp -d)
port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')

printf '%s\n' "dataDir=$work" "clientPort=$port" clientPortAddress=127.0.0.1 admin.enableServer=false >"$work/zoo.cfg"
java -cp "$peers/zookeeper/3.9.6/lib/*" org.apache.zookeeper.server.ZooKeeperServerMain "$work/zoo.cfg" >"$work/log" 2>&1 &
server=$!
trap 'kill $server; wait $server || true; rm -rf "$work"' EXIT

PYTHONPATH=$peers/python:$peers/zuul timeout 60 python3 -B - "127.0.0.1:$port" <<'EOF'
import logging
import sys

from zuul.zk import ZooKeeperClient
from zuul.zk.nodepool import ZooKeeperNodepool

logging.disable(logging.CRITICAL)
client = ZooKeeperClient(sys.argv[1])
client.connect()
client.client.create("/nodepool/nodes/0000000000", b'{"state": "ready"}', makepath=True)
nodepool = ZooKeeperNodepool(client)


def outcome(node_id):
    try:
        return repr(nodepool.getNode(node_id))
    except TypeError:
        return "TypeError"


missing, stored = outcome("0000000001"), outcome("0000000000")
print(f"missing node: {missing}\nstored node: {stored}")
client.disconnect()
sys.exit((missing, stored) != ("None", "TypeError"))
EOF
