# Turns on what the examples of docs/install/kubernetes.md leave off.
image: { repository: localhost/other, tag: "", pullPolicy: Always }
imagePullSecrets: [{ name: registry }]
secrets: [zooscope-users, alerts.example.com]
config:
  base_path: /zooscope/
  thresholds: { held_s: [1, 2, 3], waiting_s: [1, 2, 3] }
  alert: [{ url_file: /secrets/alerts.example.com/url }]
  # Go prints this number with an exponent.
  audit: { data_bytes: 1048576, keep_days: null }
  recipe:
    - name: own
      path: /own/*
      kind: mutex
      members: 'w-(?<sequence>\d+)'
      note: 'Say "stop = 1.0" & wait 🙂'
env: [{ name: ZOOSCOPE__HISTORY__KEEP_DAYS, value: "7" }]
service:
  annotations: { example.com/a: b }
ingress:
  className: nginx
  annotations: { example.com/a: b }
resources:
  limits: { memory: 2Gi }
podAnnotations: { example.com/a: b }
podLabels: { team: sre }
nodeSelector: { kubernetes.io/os: linux }
tolerations: [{ key: tools, operator: Exists }]
affinity:
  nodeAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - { weight: 1, preference: { matchExpressions: [{ key: tools, operator: Exists }] } }
