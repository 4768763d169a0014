# The tar ball and the Debian package work in an empty root, and another machine can monitor them.
source "$(dirname "$0")/sandbox.sh"
start_zookeeper

mkdir tar
cp -r zooscope tar/usr
dpkg-deb --extract "target/dist/$packages.deb" deb
for root in tar deb; do
  for file in doc/zooscope/LICENSE man/man1/zooscope-who.1.gz bash-completion/completions/zooscope; do
    test -s $root/usr/share/$file
  done
  for part in axum leptos @codemirror/view musl 'the font inter'; do
    grep -q "^$part" $root/usr/share/doc/zooscope/THIRD-PARTY-NOTICES
  done
  # The links of the documents also work where they are installed.
  grep -roP --include='*.md' '\]\(\K[^)#:]+(?=[)#])' $root/usr/share/doc/zooscope/docs | while IFS=: read -r page link; do
    ls "$(dirname "$page")/$link" >/dev/null
  done
  cp --parents $libraries /etc/hosts $root
  if [ $root = deb ]; then kill "$console" && wait "$console"; fi
  ZOOSCOPE__OPS_LISTEN=0.0.0.0:9181 chroot $root /usr/bin/zooscope serve --zookeeper zk1:2181 --listen 0.0.0.0:9180 >$root.log &
  console=$!
  within 5 grep -q 'zooscope invite' $root.log
  shows_locks chroot $root /usr/bin/zooscope invite
  test "$(grep -c 'key=' $root.log)" = 0
done

ip netns add other
ip link add name outside type veth peer name inside netns other
ip address add 10.1.2.1/24 dev outside
ip link set outside up
other() { ip netns exec other "$@"; }
other sh -c 'ip link set lo up && ip address add 10.1.2.2/24 dev inside && ip link set inside up'
status() { other curl -s -o /dev/null -w '%{http_code}' -H 'Host: 10.1.2.3' "10.1.2.3:$1"; }
for address in 9181/{healthz,readyz,metrics} 9180/{healthz,readyz}; do test "$(status $address)" = 200; done
for address in 9180/{,metrics,login,api/v1/clusters,?key=0}; do test "$(status "$address")" = 401; done
test "$(status 9181/api/v1/clusters)" = 404
test "$(status "9180/$(chroot deb /usr/bin/zooscope invite | grep -o '?key=.*')")" = 303

echo 'scrape_configs: [{job_name: zooscope, scrape_interval: 2s, static_configs: [{targets: ["10.1.2.3:9181"]}]}]' >prometheus.yml
other prometheus --config.file=prometheus.yml --storage.tsdb.path=prometheus 2>prometheus.log &
within 30 prints '"cluster":"default"' other curl -s 'localhost:9090/api/v1/query?query=zooscope_live==1'

# Only the debug build links to the C library.
lintian --fail-on error,warning ${libraries:+--suppress-tags missing-dependency-on-libc} "target/dist/$packages.deb"
