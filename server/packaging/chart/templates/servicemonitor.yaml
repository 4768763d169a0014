{{- if .Values.serviceMonitor.enabled }}
# The metrics need no sign-in. They have their own Service, so that `service.type` cannot publish them.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "zooscope.name" . }}-metrics
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "zooscope.labels" . | nindent 4 }}
    app.kubernetes.io/component: metrics
spec:
  selector:
    {{- include "zooscope.selector" . | nindent 4 }}
  ports:
    - { name: metrics, port: 9181, targetPort: ops }
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "zooscope.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- merge (include "zooscope.labels" . | fromYaml) (.Values.serviceMonitor.labels | default dict) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "zooscope.selector" . | nindent 6 }}
      app.kubernetes.io/component: metrics
  endpoints:
    - port: metrics
      interval: {{ quote .Values.serviceMonitor.interval }}
      # Many installations give each target a label `cluster`, which would replace the name of the ZooKeeper cluster.
      honorLabels: true
      # Give the console stable labels. The alert rules would take a new pod address for another console, and they compare only the consoles
      # of one job.
      relabelings:
        - { targetLabel: instance, replacement: {{ printf "%s/%s" .Release.Namespace (include "zooscope.name" .) | quote }} }
        {{- with (.Values.config.group | default dict).name }}
        - { targetLabel: job, replacement: {{ print "zooscope-" . | quote }} }
        {{- end }}
{{- end }}
