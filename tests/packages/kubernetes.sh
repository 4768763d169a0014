# Applies the manifests to a real API server. It has no nodes, so the test starts the console with the pod's variables and secret itself.
source "$(dirname "$0")/sandbox.sh"

etcd --data-dir etcd >etcd.log 2>&1 &
openssl genrsa -out accounts.key 2048
echo 'token,admin,1,system:masters' >tokens.csv
kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir certificates --advertise-address 10.1.2.3 --token-auth-file tokens.csv \
  --service-account-{key,signing-key}-file=accounts.key --service-account-issuer test >api.log 2>&1 &
kubectl() { command kubectl --kubeconfig /dev/null --cache-dir cache -s https://127.0.0.1:6443 --insecure-skip-tls-verify --token token --warnings-as-errors "$@"; }
within 60 prints '^ok' curl -sk -H 'Authorization: Bearer token' https://127.0.0.1:6443/readyz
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
cp --parents $libraries /etc/hosts root
kubectl get secret zooscope -o 'go-template={{index .data "zooscope.toml" | base64decode}}' >root/etc/zooscope/zooscope.toml
# With a password in it, the file must be private.
printf '\nauth = { mode = "static", user = [{ name = "a", role = "admin", password = "%s" }] }' \
  "$(echo correct horse battery | zooscope/bin/zooscope hash-password)" >>root/etc/zooscope/zooscope.toml
group=$(pod '{{.securityContext.fsGroup}}')
chgrp "$group" root/etc/zooscope/zooscope.toml root/data
chmod "$(pod '{{printf "%o" (index .volumes 0).secret.defaultMode}}')" root/etc/zooscope/zooscope.toml
chmod g+w root/data
env $(container '{{range .env}}{{.name}}={{.value}} {{end}}') chroot --userspec "65532:$group" root /usr/bin/zooscope --data-dir /data &

name=$(kubectl get servicemonitor zooscope -o 'jsonpath={.spec.endpoints[0].port}')
port=$(container "{{range .ports}}{{if eq .name \"$name\"}}{{.containerPort}}{{end}}{{end}}")
for path in /metrics $(container '{{.readinessProbe.httpGet.path}} {{.livenessProbe.httpGet.path}}'); do
  within 5 curl -fs -o /dev/null "10.1.2.3:$port$path"
done
