# Runs the documented commands for containers.
source "$(dirname "$0")/sandbox.sh"
trap 'podman rm --all --force --time 0' EXIT
start_zookeeper

# Mounts these paths into every new container.
share() { sed -i '/^volumes/d' containers.conf; echo "volumes = [$(for path; do printf '"%s:%s:ro",' "$path" "$path"; done)]" >>containers.conf; }

share $libraries
# The page starts a single console, and then replaces it with the playground.
playground_start='^podman rm'
documented install/containers.md | sed "/$playground_start/,\$d" >commands.sh
bash -eux commands.sh
shows_locks podman exec zooscope zooscope invite
test "$(podman logs zooscope 2>&1 | grep -c 'key=')" = 0
prints 65532 podman top zooscope user
prints billing-worker podman exec zooscope zooscope locks --zookeeper zk1:2181
size=$(podman image inspect --format '{{.Size}}' localhost/zooscope)
echo "the image has $size bytes"
[ -n "$libraries" ] || test "$size" -lt 60000000

# Tests download no images, so compose.sh tests the build from source. This image runs the ZooKeeper of this machine.
share /lib /lib64 /usr/lib /usr/share/java /usr/share/maven-repo /etc/java*
image=$(buildah from scratch)
buildah config --cmd "${zookeeper_command[*]} /data" "$image"
buildah commit --quiet "$image" zookeeper:3.9
documented install/containers.md | sed -n "/$playground_start/,\$p" >commands.sh
bash -eux commands.sh
within 60 prints acquired podman logs playground_clients_1
within 60 prints 'scanned the tree' podman logs playground_console_1
cluster=demo shows_locks podman logs playground_console_1
test "$(podman port playground_console_1 9180)" = 127.0.0.1:9180
