#!/usr/bin/env bash
# ZooKeeper 3.9.6 cannot start with its default settings from snapshots that it wrote with `digest.enabled=false`. It takes the block
# with the last zxid for the digest, and rejects the intact files. 3.8.6 writes no such block, and starts.
#
# Seen:
#   3.8.6: started
#   3.9.6: Not able to find valid snapshots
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

timeout 120 python3 -B - "$work" <<'PYTHON'
import pathlib
import socket
import subprocess
import sys

work = sys.argv[1]
REFUSAL = "Not able to find valid snapshots"


def start(version, *options):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
    config = pathlib.Path(work, "zoo.cfg")
    config.write_text(f"dataDir={work}/{version}\nclientPort={port}\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\n")

    command = ["java", *options, "-cp", f"{work}/lib-{version}/*", "org.apache.zookeeper.server.ZooKeeperServerMain", config]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as server:
        for line in server.stdout:
            if REFUSAL in line or "Snapshot taken" in line:
                server.kill()
                return REFUSAL if REFUSAL in line else "started"


seen = []
for version in ["3.8.6", "3.9.6"]:
    assert start(version, "-Dzookeeper.digest.enabled=false") == "started"
    seen.append(start(version))
    print(f"{version}: {seen[-1]}")

sys.exit(seen != ["started", REFUSAL])
PYTHON
