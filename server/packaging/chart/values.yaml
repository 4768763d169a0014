# See docs/install/kubernetes.md for examples, and docs/reference/configuration-keys.md for the keys of `clusters` and `config`.

image:
  repository: localhost/zooscope
  # If the tag is empty, the version of the chart is used.
  tag: "latest"
  # Such as "sha256:…". If it is set, the tag is not used.
  digest: ""
  pullPolicy: IfNotPresent
# Such as [{name: registry}].
imagePullSecrets: []

# The ZooKeeper ensembles, with the keys of [[cluster]], such as [{name: prod, zookeeper: "zk1:2181,zk2:2181"}].
clusters: []

# All other keys of zooscope.toml. They go into a ConfigMap, so name files of `secrets` instead of writing secrets here.
config:
  # If pods have only IPv6 addresses, write "[::]:9180" and "[::]:9181".
  listen: 0.0.0.0:9180
  ops_listen: 0.0.0.0:9181
  drain_s: 5
  auth:
    # One-time links sign in viewers, who cannot change anything. Actions need "static", "oidc" or "proxy".
    mode: key
    # With true, every reader of the pod's log can sign in.
    print_links: false

# The names of existing Secrets. Each key of a Secret becomes the file /secrets/NAME/KEY.
secrets: []

# More volumes of the pod, such as [{name: ca, configMap: {name: company-ca}}].
extraVolumes: []
# Where the extra volumes are mounted in the container, such as [{name: ca, mountPath: /ca, readOnly: true}].
extraVolumeMounts: []

# More variables of the container, such as [{name: ZOOSCOPE_LOG, value: zooscope=debug}].
env: []

service:
  # NodePort and LoadBalancer need `config.tls`.
  type: ClusterIP
  annotations: {}

# Serves the console at https://HOST, below `config.base_path`. It needs the network of the ingress controller in `config.trusted_proxies`.
ingress:
  enabled: false
  host: ""
  className: ""
  # The Secret with the certificate. If it is empty, the ingress controller must have a certificate for the host.
  tlsSecret: ""
  annotations: {}

# Limits connections to the pod, but not those from it. Each list is the `from` of a NetworkPolicy, but an empty one closes its port.
networkPolicy:
  enabled: false
  # The sources that may reach the console on port 9180, such as [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name:
  # ingress}}}].
  consoleFrom: []
  # The sources that may reach the metrics on port 9181.
  metricsFrom: []

# The data folder, with the audit log and the history. `helm uninstall` keeps the claim.
persistence:
  # With false, the data ends with the pod. That is only allowed for a console without actions.
  enabled: true
  # The history takes up to 1.2 GiB for each cluster.
  size: 5Gi
  # If this is empty, the default storage class is used.
  storageClass: ""
  # Use this claim instead of creating one.
  existingClaim: ""

resources:
  requests:
    cpu: 100m
  limits:
    # The console reads this limit, and does not mirror a tree that exceeds it. See docs/tasks/large-trees.md for its size.
    # Without a request for memory, Kubernetes reserves the whole limit.
    memory: 1Gi

rbac:
  # Lets the console list the pods of all namespaces, for clusters with the key `kubernetes`. That list contains the environment
  # variables that are written into the pods. The console keeps none of them.
  listPods: false
# Use this service account instead of creating one.
serviceAccountName: ""

# For the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 15s
  # The labels by which your Prometheus selects its ServiceMonitors.
  labels: {}

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  # The console reads its secrets through this group.
  fsGroup: 65532
  # With "Always", each start makes the files in the data folder writable by the group, and the console no longer trusts its saved keys.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
