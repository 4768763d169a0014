{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "zooscope.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "zooscope.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    {{- range $port, $peers := dict "9180" .Values.networkPolicy.consoleFrom "9181" .Values.networkPolicy.metricsFrom }}
    {{- /* A rule with an empty `from` would allow all sources. */}}
    {{- with $peers }}
    - ports: [{ port: {{ $port }} }]
      from:
        {{- toYaml . | nindent 8 }}
    {{- end }}
    {{- end }}
{{- end }}
