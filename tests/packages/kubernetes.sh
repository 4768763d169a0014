# Installs the chart on a real API server. It has no nodes, so the test starts the console with the pod's variables and files itself.
# Then it names the holders of a lock by pods, whose status is set by hand.
source "$(dirname "$0")/sandbox.sh"
PATH=$PWD/zooscope/bin:$PATH:$repository/target/peers/helm/bin

etcd --data-dir etcd >etcd.log 2>&1 &
openssl genrsa -out accounts.key 2048
echo 'token,admin,1,system:masters' >tokens.csv
kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir certificates --advertise-address 10.1.2.3 --token-auth-file tokens.csv \
  --service-account-{key,signing-key}-file=accounts.key --service-account-issuer test --authorization-mode RBAC \
  --bind-address 127.0.0.1 --secure-port 443 >api.log 2>&1 &
export KUBECONFIG=$PWD/kubeconfig KUBECACHEDIR=$PWD/cache HELM_{CACHE,CONFIG,DATA}_HOME=$PWD/helm
install -m 600 /dev/stdin kubeconfig <<END
current-context: test
contexts: [{name: test, context: {cluster: test, user: admin}}]
clusters: [{name: test, cluster: {server: "https://127.0.0.1", insecure-skip-tls-verify: true}}]
users: [{name: admin, user: {token: token}}]
END
kubectl() { command kubectl --warnings-as-errors "$@"; }
within 60 prints '^ok' curl -sk -H 'Authorization: Bearer token' https://127.0.0.1/readyz
within 10 kubectl label namespace default pod-security.kubernetes.io/enforce=restricted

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

"$repository/server/packaging/build-chart" target/dist localhost:5000/zooscope
read -r _ version _ < <(zooscope --version)
chart=target/dist/zooscope-$version.tgz

# refuses MESSAGE VALUES
refuses() { prints "Error: .*$1" helm template "$chart" --values - <<<"$2"; }
static='auth: {mode: static, users_file: /users}'
refuses 'schema' 'config: {auth: {mode: none}}'
refuses 'schema' 'replicas: 2'
refuses 'schema' 'resources: {limits: {memory: null}}'
refuses 'schema' 'clusters: [{zookeeper: zk1, admin: off}]'
refuses 'schema' 'config: {readonly: true}'
refuses 'schema' 'config: {policy: [{path: /a, deny: {viewers: [view]}}]}'
refuses 'schema' 'clusters: [{zookeeper: zk1, auth: {password: secret}}]'
refuses 'config.cluster: move' 'config: {cluster: [{zookeeper: zk1}]}'
refuses 'config.data_dir: remove' 'config: {data_dir: /tmp}'
refuses 'config.auth.user: password' 'config: {auth: {user: [{name: ann}]}}'
refuses 'config.alert: the url' 'config: {alert: [{format: slack, url: "https://example.com/secret"}]}'
refuses 'config.alert: the url' 'config: {alert: [{url: "https://ann:secret@example.com/"}]}'
refuses 'secrets: add zk,' 'clusters: [{zookeeper: zk1, auth: {password_file: /secrets/zk/password}}]'
refuses 'config.auth.oidc: required' 'config: {auth: {mode: oidc}}'
refuses 'config.auth.mode: must be static' 'config: {auth: {users_file: /users}}'
refuses 'ingress.host: set' 'ingress: {enabled: true}'
refuses 'config.trusted_proxies: set' 'ingress: {enabled: true, host: ops}'
refuses 'lets every client claim' 'config: {trusted_proxies: [0.0.0.0/0]}'
refuses 'lets every client claim' 'config: {trusted_proxies: [10.1.0.0/16, "::/0"]}'
refuses 'sign-in needs encryption' "config: {$static}"
refuses 'config.allowed_hosts: set' "config: {$static, trusted_proxies: [10.1.0.0/16]}"
refuses 'consoleFrom: add' '{networkPolicy: {enabled: true}, ingress: {enabled: true, host: ops}, config: {trusted_proxies: [10.1.0.0/16]}}'
refuses 'metricsFrom: add' '{networkPolicy: {enabled: true}, serviceMonitor: {enabled: true}}'
refuses 'service.type: this would publish' 'service: {type: LoadBalancer}'
refuses 'persistence.enabled: must be true' 'persistence: {enabled: false, existingClaim: own}'
refuses 'persistence.enabled: the audit log' \
  "{persistence: {enabled: false}, config: {$static, trusted_proxies: [10.1.0.0/16], allowed_hosts: [ops]}}"
refuses 'needs this permission' 'clusters: [{zookeeper: zk1, kubernetes: {}}]'
refuses 'no cluster uses this permission' 'rbac: {listPods: true}'

# get OBJECT TEMPLATE
get() { kubectl get "$1" -o "go-template=$2"; }
pod() { get deployment/zooscope "{{with .spec.template.spec}}$1{{end}}"; }
container() { pod "{{with index .containers 0}}$1{{end}}"; }
# target_port SERVICE CONDITION: the port of the container behind the Service's port that meets the condition.
target_port() {
  local name
  name=$(get "$1" "{{range .spec.ports}}{{if $2}}{{.targetPort}}{{end}}{{end}}")
  container "{{range .ports}}{{if eq .name \"$name\"}}{{.containerPort}}{{end}}{{end}}"
}

# write_files OBJECT FOLDER [FILTER]: a file for each key of a ConfigMap or a Secret.
write_files() {
  local key
  mkdir -p "$2"
  for key in $(get "$1" '{{range $key, $_ := .data}}{{$key}} {{end}}'); do get "$1" "{{index .data \"$key\" ${3:-}}}" >"$2/$key"; done
}

mkdir root
cp -r zooscope root/usr
printf '127.0.0.1 kubernetes.default.svc\n10.42.3.17 app7.example.com\n' >>hosts
cp --parents $libraries /etc/hosts /etc/ssl/certs/ca-certificates.crt root
account=root/var/run/secrets/kubernetes.io/serviceaccount
kubectl create serviceaccount default

# Does the work of a kubelet: replaces the console with that of the Deployment, and waits for its probes.
start_console() {
  local group name path mode object folder probe

  kubectl create --dry-run=server -f - <<END
apiVersion: v1
kind: Pod
metadata: {name: zooscope}
spec: $(kubectl get deployment zooscope -o 'jsonpath={.spec.template.spec}')
END

  if [ -n "${console:-}" ]; then kill -INT "$console" && wait "$console"; fi
  rm -rf root/{etc/zooscope,secrets,var}
  group=$(pod '{{.securityContext.fsGroup}}')
  container '{{range .volumeMounts}}{{.name}} {{.mountPath}}{{"\n"}}{{end}}' >mounts
  while read -r name path; do
    folder=root$path
    read -r object mode <<<"$(pod "{{range .volumes}}{{if eq .name \"$name\"}}
      {{- with .configMap}}configmap/{{.name}} {{printf \"%o\" .defaultMode}}{{end}}
      {{- with .secret}}secret/{{.secretName}} {{printf \"%o\" .defaultMode}}{{end}}{{end}}{{end}}")"
    case $object in
      configmap/*) write_files "$object" "$folder" ;;
      secret/*) write_files "$object" "$folder" '| base64decode' ;;
      *) install -d -m 2775 "$folder" ;;
    esac
    [ -z "$mode" ] || chmod "$mode" "$folder"/*
    chgrp -R "$group" "$folder"
  done <mounts

  if [ "$(pod '{{.automountServiceAccountToken}}')" = true ]; then
    mkdir -p $account
    cp certificates/apiserver.crt $account/ca.crt
    # The first token is that of an account without the permission.
    kubectl create token default >$account/token
  fi

  in_pod=(env $(container '{{range .env}}{{.name}}={{.value}} {{end}}')
    chroot --userspec "$(pod '{{.securityContext.runAsUser}}'):$group" root /usr/bin/zooscope)
  "${in_pod[@]}" serve > >(tee console.log) 2>&1 &
  console=$!
  for probe in $(container '{{$ports := .ports}}{{range $key, $probe := .}}{{if eq $key "startupProbe" "readinessProbe" "livenessProbe"}}
    {{- range $ports}}{{if eq .name $probe.httpGet.port}}{{.containerPort}}{{end}}{{end}}{{.httpGet.path}} {{end}}{{end}}'); do
    within 5 curl -fs -o /dev/null "10.1.2.3:$probe"
  done
}

# signs_in_viewer URL: follows the notes of the chart.
signs_in_viewer() {
  local link
  prints "$1" helm get notes zooscope
  within 5 "${in_pod[@]}" invite >invitation
  link=$(grep -o "$1/?key=.*" invitation)
  curl -fsS --cookie-jar cookies "$link"
  prints '"role":"viewer"' curl -fsS --cookie cookies "$1/api/v1/session"
  within 5 grep -q 'zooscope invite' console.log
  test "$(grep -c 'key=' console.log)" = 0
}

openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=ops.example.com -addext subjectAltName=DNS:ops.example.com,DNS:localhost \
  -keyout tls.key -out tls.crt 2>openssl.log
export CURL_CA_BUNDLE=$PWD/tls.crt

# The defaults.
helm install zooscope "$chart"
start_console
signs_in_viewer http://localhost:9180
test "$(container '{{.image}}')" = "localhost:5000/zooscope:$version"
test ! -e $account
prints '^No resources found' kubectl get ingress,networkpolicy,servicemonitor,clusterrole -l app.kubernetes.io/name=zooscope

# The notes say how to add an ensemble.
three_servers='zookeeper = "zk1:2181,zk2:2181,zk3:2181"'
helm get notes zooscope | grep -o -- "--set.*'" | prints "$three_servers" xargs helm template "$chart"

# Install with the console's own certificate, an existing claim and service account, an image digest, a CA, and closed ports.
digest=sha256:$(openssl rand -hex 32)
kubectl create configmap ca --from-file tls.crt
kubectl create secret tls own --cert tls.crt --key tls.key
helm upgrade zooscope "$chart" --values - <<END
secrets: [own]
config: {tls: {certificate: /secrets/own/tls.crt, key: /secrets/own/tls.key}}
service: {type: LoadBalancer}
persistence: {existingClaim: own}
serviceAccountName: default
image: {digest: "$digest"}
extraVolumes: [{name: ca, configMap: {name: ca}}]
extraVolumeMounts: [{name: ca, mountPath: /ca}]
networkPolicy: {enabled: true}
END
start_console
signs_in_viewer https://localhost:9180
test "$(pod '{{.serviceAccountName}} {{range .volumes}}{{with .persistentVolumeClaim}}{{.claimName}}{{end}}{{end}}')" = 'default own'
test "$(container '{{.image}}')" = "localhost:5000/zooscope@$digest"
cmp tls.crt root/ca/tls.crt
test "$(get networkpolicy/zooscope '{{.spec.policyTypes}}{{range .spec.ingress}} open{{end}}')" = '[Ingress]'

# The claim survives, and the documented installation takes it over. Without a controller, a deleted claim would only be marked.
helm upgrade zooscope "$chart" --reset-values
helm uninstall zooscope
test "$(get pvc/zooscope '{{with .metadata.deletionTimestamp}}deleted{{else}}kept{{end}}')" = kept
documented install/kubernetes.md >commands.sh
source ./commands.sh <<<'correct horse battery' >commands.log
prints "$three_servers" helm get manifest zooscope --revision 1

# Install with all options on. A changed configuration must restart the pod.
checksum() { get deployment/zooscope '{{index .spec.template.metadata.annotations "checksum/config"}}'; }
old_checksum=$(checksum)
sed -n '/```yaml/,/```$/{/```/!p}' "$repository/server/docs/install/kubernetes.md" >examples.yaml
everything=(--values values.yaml --values examples.yaml --values "$repository/tests/packages/chart-values.yaml")
kubectl create secret generic alerts.example.com --from-literal url=http://alerts.example.com/
helm lint --strict --quiet "$chart" "${everything[@]}"
helm upgrade zooscope "$chart" "${everything[@]}" --set config.auth.mode=key,config.auth.users_file=null
test "$(checksum)" != "$old_checksum"
prints 'name:ingress.*port:9180.*name:monitoring.*port:9181' get networkpolicy/zooscope '{{.spec.ingress}}'

# nginx does the work of an ingress controller.
rule() { get ingress/zooscope "{{with index .spec.rules 0}}$1{{end}}"; }
route() { rule "{{with index .http.paths 0}}$1{{end}}"; }
write_files "secret/$(get ingress/zooscope '{{(index .spec.tls 0).secretName}}')" ingress '| base64decode'
port=$(target_port "service/$(route '{{.backend.service.name}}')" "eq .port $(route '{{.backend.service.port.number}}')")
cat >ingress/nginx.conf <<END
daemon off;
master_process off;
pid nginx.pid;
events {}
http {
  access_log off;
  $(printf '%s_temp_path temp; ' client_body proxy fastcgi uwsgi scgi)
  server {
    listen $(rule '{{.host}}'):443 ssl;
    ssl_certificate tls.crt;
    ssl_certificate_key tls.key;
    location $(route '{{.path}}') {
      proxy_pass http://10.1.2.3:$port;
      proxy_http_version 1.1;
      proxy_set_header Host \$http_host;
      proxy_set_header X-Forwarded-For \$remote_addr;
      proxy_set_header Upgrade \$http_upgrade;
      proxy_set_header Connection \$http_connection;
    }
  }
}
END
"$repository/target/peers/debian/usr/sbin/nginx" -e stderr -p "$PWD/ingress" -c nginx.conf &
url=https://ops.example.com/zooscope

start_console
signs_in_viewer $url

helm upgrade zooscope "$chart" "${everything[@]}"
start_console
curl -fsS --cookie-jar cookies -H 'Origin: https://ops.example.com' -H 'X-Zooscope: 1' \
  --json '{"user": "ann", "password": "correct horse battery"}' $url/api/v1/login
curl -sN --dump-header upgrade -o /dev/null --cookie cookies -H 'Origin: https://ops.example.com' -H 'Connection: Upgrade' -H 'Upgrade: websocket' \
  -H 'Sec-WebSocket-Version: 13' -H "Sec-WebSocket-Key: $(openssl rand -base64 16)" $url/api/v1/clusters/default/stream &
within 5 grep -qs '^HTTP/1.1 101' upgrade
"${in_pod[@]}" config >settings
for setting in 'data_bytes = 1048576' 'history.keep_days = 7' 'w-(?<sequence>\d+)' 'Say "stop = 1.0" & wait 🙂'; do grep -qF "$setting" settings; done

# Prometheus finds the metrics, and its rules link to the ingress.
selector=$(get servicemonitor/zooscope '{{range $key, $value := .spec.selector.matchLabels}}{{$key}}={{$value}},{{end}}')
port=$(target_port "$(kubectl get service -l "${selector%,}" -o name)" "eq .name \"$(get servicemonitor/zooscope '{{(index .spec.endpoints 0).port}}')\"")
prints "zooscope_console_info{url=\"$url\"}" curl -fsS "10.1.2.3:$port/metrics"
test "$(get servicemonitor/zooscope '{{(index .spec.endpoints 0).honorLabels}}')" = true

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
api() { curl -fsS --cookie cookies "$url/api/v1/clusters/default/$1"; }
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

lock='locks/at?path=/billing'

# Without the permission there are host names, problems and alerts, and one warning.
within 60 prints '"identity":"app7.example.com"' api "$lock"
within 20 grep -q 'app7.example.com holds /billing' alerts.log
lacks kubectl api "$lock"
within 15 has_retried
test "$(grep -c 'may not list pods' console.log)" = 1

# The kubelet replaces the token.
kubectl create token "$(pod '{{.serviceAccountName}}')" >$account/token
within 20 prints '"pod":{"name":"billing-first","namespace":"shop","node":"node-1"' api "$lock"
prints '"command":"kubectl delete pod billing-first -n shop"' api "$lock"
within 5 prints 'billing-first holds /billing' api problems
# The incident takes the name with its next sample.
within 5 prints billing-first api incidents
within 20 prints '"identity":"zk1"' api 'locks/at?path=/mail'
lacks agent api 'locks/at?path=/mail'
first_hold=$(date -u +%FT%T.%3NZ)

# The session outlives its pod, and a successor has the same name.
kubectl delete -n shop pod billing-first
start_pod billing-first 10.42.3.17
within 30 lacks kubectl api "$lock"
prints '"has_ended":true' api "$lock"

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
