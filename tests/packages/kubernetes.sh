# Applies the manifests to a real API server. It has no nodes, so the test starts the console with the pod's variables and secret itself.
# Then it names the holders of a lock by pods, whose status is set by hand.
source "$(dirname "$0")/sandbox.sh"

etcd --data-dir etcd >etcd.log 2>&1 &
openssl genrsa -out accounts.key 2048
echo 'token,admin,1,system:masters' >tokens.csv
kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir certificates --advertise-address 10.1.2.3 --token-auth-file tokens.csv \
  --service-account-{key,signing-key}-file=accounts.key --service-account-issuer test --authorization-mode RBAC --secure-port 443 >api.log 2>&1 &
kubectl() { command kubectl --kubeconfig /dev/null --cache-dir cache -s https://127.0.0.1 --insecure-skip-tls-verify --token token --warnings-as-errors "$@"; }
within 60 prints '^ok' curl -sk -H 'Authorization: Bearer token' https://127.0.0.1/readyz
within 10 kubectl label namespace default pod-security.kubernetes.io/warn=restricted

# The Prometheus Operator would install this type. Its schema is not checked here.
kubectl apply -f - <<END
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: servicemonitors.monitoring.coreos.com}
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: {kind: ServiceMonitor, plural: servicemonitors}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
END
within 30 kubectl get servicemonitors
documented install/kubernetes.md >commands.sh
source ./commands.sh

pod() { kubectl get deployment zooscope -o "go-template={{with .spec.template.spec}}$1{{end}}"; }
container() { pod "{{with index .containers 0}}$1{{end}}"; }
mkdir -p root/{etc/zooscope,data}
cp -r zooscope root/usr
printf '127.0.0.1 kubernetes.default.svc\n10.42.3.17 app7.example.com\n' >>hosts
cp --parents $libraries /etc/hosts /etc/ssl/certs/ca-certificates.crt root
kubectl get secret zooscope -o 'go-template={{index .data "zooscope.toml" | base64decode}}' >root/etc/zooscope/zooscope.toml
sed -i 's/ }]/, kubernetes = {} }]/' root/etc/zooscope/zooscope.toml
printf '\nthresholds = { held_s = [1, 2, 3], waiting_s = [1, 2, 3] }\nalert = [{ url = "http://alerts.example.com/" }]' >>root/etc/zooscope/zooscope.toml
# The first token is that of an account without the permission.
account=root/var/run/secrets/kubernetes.io/serviceaccount
mkdir -p $account
cp certificates/apiserver.crt $account/ca.crt
kubectl create serviceaccount default
kubectl create token default >$account/token
# With a password in it, the file must be private.
printf '\nauth = { mode = "static", user = [{ name = "a", role = "admin", password = "%s" }] }' \
  "$(echo correct horse battery | zooscope/bin/zooscope hash-password)" >>root/etc/zooscope/zooscope.toml
group=$(pod '{{.securityContext.fsGroup}}')
chgrp "$group" root/etc/zooscope/zooscope.toml root/data
chmod "$(pod '{{printf "%o" (index .volumes 0).secret.defaultMode}}')" root/etc/zooscope/zooscope.toml
chmod g+w root/data
env $(container '{{range .env}}{{.name}}={{.value}} {{end}}') chroot --userspec "65532:$group" root /usr/bin/zooscope --data-dir /data > >(tee console.log) 2>&1 &

name=$(kubectl get servicemonitor zooscope -o 'jsonpath={.spec.endpoints[0].port}')
port=$(container "{{range .ports}}{{if eq .name \"$name\"}}{{.containerPort}}{{end}}{{end}}")
for path in /metrics $(container '{{.readinessProbe.httpGet.path}} {{.livenessProbe.httpGet.path}}'); do
  within 5 curl -fs -o /dev/null "10.1.2.3:$port$path"
done

# start_pod NAME ADDRESS [SPEC]
start_pod() {
  kubectl create -n shop -f - <<END
apiVersion: v1
kind: Pod
metadata: {name: $1}
spec: {nodeName: node-1, terminationGracePeriodSeconds: 0, containers: [{name: main, image: none}], ${3:-}}
END
  kubectl patch -n shop pod "$1" --subresource status --patch "status: {phase: Running, podIP: $2, startTime: '$(date -u +%FT%TZ)'}"
  # Kubernetes has whole seconds, so a znode of the same second may be older than the pod.
  within 2 is_after "$(date +%s)"
}
is_after() { [ "$(date +%s)" -gt "$1" ]; }
api() { curl -fsS --cookie cookies "localhost:9180/api/v1/clusters/default/$1"; }
lacks() { local output; output=$("${@:2}") && ! grep -q -- "$1" <<<"$output"; }
has_retried() { prints 'authorization_attempts_total{result="no-opinion"} \([2-9]\|[1-9][0-9]\)' kubectl get --raw /metrics; }

kubectl create namespace shop
kubectl create -n shop serviceaccount default
start_pod billing-first 10.42.3.17
start_pod agent 10.1.2.3 'hostNetwork: true'

"${zookeeper_command[0]}" -Dzookeeper.4lw.commands.whitelist='*' "${zookeeper_command[@]:1}" zookeeper >zookeeper.log 2>&1 &
# Curator writes the address of its host name.
echo "10.42.3.17 $(hostname)" >pod-hosts
exec 3> >(java -Xmx128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Djdk.net.hosts.file=pod-hosts \
  -cp "${ZOOSCOPE_PEERS_CLASSPATH:-$repository/target/peers/curator/lib/*}" "$repository/tests/packages/Contenders.java" 127.0.0.1:2181 /billing >curator.log 2>&1)
printf 'join\njoin\n' >&3

# A client without a name on the node, and the receiver of alerts.
PYTHONPATH=$repository/target/peers/python python3 - >alerts.log 2>kazoo.log <<'END' &
from http.server import BaseHTTPRequestHandler, HTTPServer
from kazoo.client import KazooClient

class Receiver(BaseHTTPRequestHandler):
    def do_POST(self):
        print(self.rfile.read(int(self.headers["Content-Length"])).decode(), flush=True)
        self.send_response(204)
        self.end_headers()

server = HTTPServer(("10.1.2.3", 80), Receiver)
client = KazooClient("zk1:2181", connection_retry={"max_tries": -1, "max_delay": 1})
client.start(timeout=120)
client.Lock("/mail").acquire()
server.serve_forever()
END

curl -fsS --cookie-jar cookies -H 'Origin: http://localhost:9180' -H 'X-Zooscope: 1' \
  --json '{"user": "a", "password": "correct horse battery"}' localhost:9180/api/v1/login
lock='locks/at?path=/billing'

# Without the permission there are host names, problems and alerts, and one warning.
within 60 prints '"identity":"app7.example.com"' api "$lock"
within 20 grep -q 'app7.example.com holds /billing' alerts.log
lacks kubectl api "$lock"
within 15 has_retried
test "$(grep -c 'may not list pods' console.log)" = 1

# The kubelet replaces the token.
kubectl create token zooscope >$account/token
within 20 prints '"pod":{"name":"billing-first","namespace":"shop","node":"node-1"}' api "$lock"
prints '"command":"kubectl delete pod billing-first -n shop"' api "$lock"
within 5 prints 'billing-first holds /billing' api problems
# The incident takes the name with its next sample.
within 5 prints billing-first api incidents
within 20 prints '"identity":"zk1"' api 'locks/at?path=/mail'
lacks agent api 'locks/at?path=/mail'
first_hold=$(date -u +%FT%T.%3NZ)

# Another pod gets the address.
printf 'leave\nleave\n' >&3
within 10 lacks billing-first api locks
kubectl delete -n shop pod billing-first
start_pod billing-second 10.42.3.17
echo join >&3
within 20 prints '"identity":"billing-second"' api "$lock"

prints '"identity":"billing-first"' api "$lock&at=$first_hold"
lacks billing-second api "$lock&at=$first_hold"
within 5 prints '"identity":"billing-first".*"identity":"billing-second"' api 'history/lock?path=/billing'
within 30 prints 'billing-first in namespace shop held /billing' api problems
within 60 grep -q 'resolved.*billing-first' alerts.log
