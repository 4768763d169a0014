apiVersion: v1
kind: Service
metadata:
  {{- include "zooscope.metadata" . | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "zooscope.selector" . | nindent 4 }}
  ports:
    - { name: {{ include "zooscope.scheme" . }}, port: 9180, targetPort: console }
