apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "zooscope.metadata" . | nindent 2 }}
data:
  zooscope.toml: |
    {{- include "zooscope.config" . | nindent 4 }}
