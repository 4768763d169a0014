#!/usr/bin/env bash
# A standalone server of ZooKeeper 3.8.6 or 3.9.6 is restarted with its data as a member of an ensemble, and becomes the leader. It then
# serves an empty `/zookeeper/config`, as if it were still alone, while its follower lists both members. A `sync` does not help.
#
# Seen:
#   3.8.6: leader: 0 members, version 0; follower: 2 members, version -1
#   3.9.6: leader: 0 members, version 0; follower: 2 members, version -1
#
# Needs Java, Maven and Python. Fails if the behaviour changes.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

dependency() { echo "<dependency><groupId>$1</groupId><artifactId>$2</artifactId><version>$3</version></dependency>"; }
for version in 3.8.6 3.9.6; do
  cat >"$work/pom.xml" <<POM
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>server</artifactId><version>1</version>
  <dependencies>
    $(dependency org.apache.zookeeper zookeeper $version)
    $(dependency io.dropwizard.metrics metrics-core 4.1.12.1)
    $(dependency org.xerial.snappy snappy-java 1.1.10.5)
    $(dependency org.slf4j slf4j-simple 2.0.17)
  </dependencies>
</project>
POM
  mvn --quiet --batch-mode --file "$work/pom.xml" org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies \
    -DoutputDirectory="$work/lib-$version"
done

python3 -m pip install --quiet --target "$work/python" kazoo==2.11.0

PYTHONPATH="$work/python" timeout 240 python3 -B - "$work" <<'PYTHON'
import contextlib
import logging
import pathlib
import socket
import subprocess
import sys

from kazoo.client import KazooClient

logging.disable(logging.CRITICAL)
work = sys.argv[1]


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def start(stack, version, number, members):
    folder = pathlib.Path(work, f"{version}-{number}")
    folder.mkdir(exist_ok=True)
    port = free_port()
    (folder / "myid").write_text(str(number))
    (folder / "zoo.cfg").write_text(
        f"dataDir={folder}\nclientPort={port}\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\n"
        f"tickTime=2000\ninitLimit=10\nsyncLimit=5\n{members}"
    )

    main = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
    command = ["java", "-cp", f"{work}/lib-{version}/*", main, folder / "zoo.cfg"]
    server = stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
    stack.callback(server.kill)
    return port


def connect(stack, port):
    client = KazooClient(f"127.0.0.1:{port}")
    client.start(60)
    stack.callback(client.stop)
    return client


def describe(client):
    client.sync("/")
    data, stat = client.get("/zookeeper/config")
    mode = client.command(b"srvr").split("Mode: ")[1].split()[0]
    return f"{mode}: {data.count(b'server.')} members, version {stat.version}"


seen = set()
for version in ["3.8.6", "3.9.6"]:
    with contextlib.ExitStack() as stack:
        connect(stack, start(stack, version, 1, "")).create("/shop")

    members = "".join(f"server.{number}=127.0.0.1:{free_port()}:{free_port()}\n" for number in [1, 2])
    with contextlib.ExitStack() as stack:
        ports = [start(stack, version, number, members) for number in [1, 2]]
        clients = [connect(stack, port) for port in ports]
        answer = "; ".join(map(describe, clients))

    print(f"{version}: {answer}")
    seen.add(answer)

sys.exit(seen != {"leader: 0 members, version 0; follower: 2 members, version -1"})
PYTHON
