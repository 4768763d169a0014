# Runs the documented commands for a server. The server is a container with systemd, on an overlay of this machine's files.
source "$(dirname "$0")/sandbox.sh"
# Without kazoo, the demo leaves /jobs/mail to this test.
PYTHONPATH= start_zookeeper

PYTHONPATH=$repository/target/peers/python python3 - >receiver.log 2>&1 <<'END' &
from http.server import BaseHTTPRequestHandler, HTTPServer
from kazoo.client import KazooClient

class Receiver(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(204)
        self.end_headers()

client = KazooClient("zk1:2181")
client.start()
for data in b"first", b"second":
    client.Queue("/jobs/mail").put(data)
print("ready", flush=True)
HTTPServer(("10.1.2.3", 80), Receiver).serve_forever()
END
within 30 grep -q ready receiver.log

# The first method on the sign-in page needs neither the package nor root. It ends with a console in the foreground.
own_start='^zooscope --config'
documented install/sign-in.md | sed "/$own_start/ { s/^/exec /; q }" >own-user.sh
install -d -o nobody home
as_nobody=(setpriv --reuid nobody --regid nogroup --clear-groups env -i "HOME=$PWD/home" "PATH=$PWD/zooscope/bin:/usr/bin")
"${as_nobody[@]}" bash -eu own-user.sh <<<'correct horse battery' &
own_console=$!
url=https://ops.example.com:9180
within 30 curl -fs --cacert home/.config/zooscope/tls.crt -H "Origin: $url" -H 'X-Zooscope: 1' \
  --json '{"user": "ann", "password": "correct horse battery"}' $url/api/v1/login
kill $own_console
wait $own_console

# If the configuration belongs to root, following the console's advice must leave it readable for the console.
config=home/.config/zooscope/zooscope.toml
chown root:root $config
chmod 644 $config
refusal=$(! "${as_nobody[@]}" zooscope check-config --config $config 2>&1)
sh -c "${refusal#*can be read by others; }"
"${as_nobody[@]}" zooscope check-config --config $config

# Each page builds on those before it. The runbooks come before the sign-in, because they use no token.
{
  documented install/packages.md
  documented runbooks/slow-lock.md runbooks/stuck-lock.md runbooks/deadlock.md runbooks/slow-queue.md runbooks/stopped-queue.md
  documented runbooks/zookeeper-unhealthy.md runbooks/console-unhealthy.md
  documented tasks/znodes.md tasks/configuration.md
  documented install/sign-in.md | sed "1,/$own_start/d"
  documented tasks/scripts.md install/alerts.md install/upgrade.md
} >commands.sh
cat >>commands.sh <<'END'
test -z "$(systemd-analyze verify zooscope.service 2>&1)"
# The audit log has survived the restore and the upgrade.
curl -f --retry 10 --retry-connrefused --cacert "$SSL_CERT_FILE" -c /tmp/cookies -H "Origin: $ZOOSCOPE_URL" -H 'X-Zooscope: 1' \
  --json '{"user": "ann", "password": "correct horse battery"}' "$ZOOSCOPE_URL/api/v1/login"
curl -f --cacert "$SSL_CERT_FILE" -b /tmp/cookies "$ZOOSCOPE_URL/api/v1/audit?outcome=done" | grep -c 'The worker hangs'
# A reload with an invalid file fails, and the console keeps running.
echo 'unknown_key = 1' >>/etc/zooscope/zooscope.toml
if systemctl reload zooscope; then exit 1; fi
systemctl is-active zooscope
dpkg --purge zooscope
test "$(systemctl is-active zooscope)" = inactive
test -s /var/lib/zooscope/audit.db
END
# SYS_ADMIN lets systemd apply the sandbox of the unit. No other services start.
# By default podman copies /tmp and /run into the container, and fails if another test deletes a file meanwhile.
podman run --detach --name server --network host --systemd always --cap-add SYS_ADMIN -v "$PWD:/source" --workdir /source \
  --tmpfs /etc/systemd/system:notmpcopyup --tmpfs /lib/systemd/system/sysinit.target.wants:notmpcopyup \
  --tmpfs /tmp:notmpcopyup,mode=1777 --tmpfs /run:notmpcopyup --rootfs /:O /lib/systemd/systemd --unit=sysinit.target
trap 'podman exec server journalctl --no-pager -n 20 -u zooscope; podman rm --force --time 0 server' EXIT
within 60 podman exec server systemctl start basic.target
# Container images use this file to stop packages from starting services.
podman exec server rm -f /usr/sbin/policy-rc.d
podman exec server bash -c 'yes "correct horse battery" | bash -euxo pipefail commands.sh'
grep -q 'POST /zooscope' receiver.log
