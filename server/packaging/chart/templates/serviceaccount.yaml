{{- if not .Values.serviceAccountName }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "zooscope.metadata" . | nindent 2 }}
automountServiceAccountToken: false
{{- end }}
