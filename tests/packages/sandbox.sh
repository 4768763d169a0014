# Shared by the scripts in this folder. Restarts the script in namespaces of its own, so that its processes, ports and containers end with it.
set -euo pipefail
[ $$ = 1 ] || exec unshare --net --mount --pid --fork --kill-child --mount-proc bash "$0"

repository=$(realpath "$(dirname "$0")/../..")
export PATH=$PATH:/usr/sbin:$repository/target/peers/bin:$repository/target/peers/debian/usr/bin no_proxy='*' NO_PROXY='*'
for folder in /run /var/lib/containers /var/lib/cni /etc/cni; do
  mkdir -p $folder
  mount -t tmpfs tmpfs $folder
done
mkdir -p /run/lock /run/test/{target,server,zookeeper}
cd /run/test
cp -r "$PACKAGES" target/dist
cp -r "$repository/server/packaging" server
mount -t tmpfs tmpfs /dev/shm
packages=zooscope-linux-$(dpkg --print-architecture)
tar -xzf "target/dist/$packages.tar.gz"

ip link set lo up
ip address add 10.1.2.3/32 dev lo
printf '127.0.0.1 localhost %s\n10.1.2.3 zk1 ops.example.com alerts.example.com\n' "$(hostname)" >hosts
mount --bind hosts /etc/hosts

export CONTAINERS_CONF=$PWD/containers.conf
cat >containers.conf <<END
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "none"
[network]
network_backend = "cni"
[containers]
log_driver = "k8s-file"
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
END

# The shared libraries of a debug build. A release has none.
libraries=$(ldd zooscope/bin/zooscope | grep -o '/[^ ]*' || true)
# Without its cache, the loader would not find a library outside the usual folders.
libraries+=${libraries:+ /etc/ld.so.cache}

# within SECONDS COMMAND…: repeats a command until it succeeds. A debug build beside other tests gets more time.
within() {
  local end=$((SECONDS + $1 ${libraries:++ 30}))
  until "${@:2}"; do
    [ $SECONDS -lt $end ] || { echo "not within $1 s: ${*:2}" >&2; return 1; }
    sleep 0.2
  done
}

# prints PATTERN COMMAND…
prints() { grep -q -- "$1" <<<"$("${@:2}" 2>&1)"; }

# documented PAGE…: the commands of these pages of server/docs. `every_page_with_commands_is_run` reads the calls.
documented() {
  for page; do
    sed -n '/```sh/,/```$/{/```/!p}' "$repository/server/docs/$page" | sed "s/zooscope-linux-amd64/$packages/" | grep ''
  done
}

zookeeper_command=("$(realpath "$(command -v java)")" -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dzookeeper.admin.enableServer=false
  -cp /usr/share/java/zookeeper.jar org.apache.zookeeper.server.ZooKeeperServerMain 2181)

# Starts ZooKeeper at zk1:2181, with the clients of the demo.
start_zookeeper() {
  "${zookeeper_command[@]}" zookeeper >zookeeper.log 2>&1 &
  zooscope/bin/zooscope demo-clients --fast-forward --zookeeper zk1:2181 >clients.log &
  within 60 grep -q 'acquired.*/app/locks/billing' clients.log
}

# shows_locks COMMAND…: opens the link that the command prints, and expects the locks of the demo.
shows_locks() {
  within 5 prints 'key=' "$@"
  curl -fsS --cookie-jar cookies "$("$@" 2>&1 | grep -o 'http://.*key=.*' | tail -n 1)"
  within 5 prints '"status":"live"' curl -s --cookie cookies localhost:9180/api/v1/clusters
  within 5 prints billing-worker curl -s --cookie cookies "localhost:9180/api/v1/clusters/${cluster:-default}/locks"
  # A debug build reads the frontend from disk.
  [ -n "$libraries" ] || prints '/assets/frontend-' curl -s --cookie cookies localhost:9180/
}

trap 'echo "failed in line $LINENO: $BASH_COMMAND" >&2' ERR
