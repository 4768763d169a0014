{{/* The name of a Service has at most 63 characters, and one of them ends in "-metrics". */}}
{{- define "zooscope.name" -}}
{{- contains "zooscope" .Release.Name | ternary .Release.Name (print .Release.Name "-zooscope") | trunc 55 | trimSuffix "-" -}}
{{- end -}}

{{- define "zooscope.selector" -}}
app.kubernetes.io/name: zooscope
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end -}}

{{- define "zooscope.labels" -}}
{{ include "zooscope.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | replace "+" "_" | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ print .Chart.Name "-" .Chart.Version | replace "+" "_" }}
{{- end -}}

{{- define "zooscope.metadata" -}}
name: {{ include "zooscope.name" . }}
namespace: {{ quote .Release.Namespace }}
labels:
  {{- include "zooscope.labels" . | nindent 2 }}
{{- end -}}

{{- define "zooscope.serviceAccount" -}}
{{- .Values.serviceAccountName | default (include "zooscope.name" .) -}}
{{- end -}}

{{- define "zooscope.claim" -}}
{{- .Values.persistence.existingClaim | default (include "zooscope.name" .) -}}
{{- end -}}

{{/* Also the name of the port, from which some proxies take its protocol. */}}
{{- define "zooscope.scheme" -}}
{{- if .Values.config.tls }}https{{ else }}http{{ end -}}
{{- end -}}

{{- define "zooscope.basePath" -}}
{{- .Values.config.base_path | default "" | trimSuffix "/" -}}
{{- end -}}

{{- define "zooscope.publicUrl" -}}
{{- if .Values.config.public_url -}}
  {{- .Values.config.public_url -}}
{{- else if .Values.ingress.enabled -}}
  https://{{ .Values.ingress.host }}{{ include "zooscope.basePath" . }}
{{- end -}}
{{- end -}}

{{/* Not empty if a cluster asks for pods with the token of the service account. */}}
{{- define "zooscope.needsToken" -}}
{{- range .Values.clusters -}}
  {{- if and (hasKey . "kubernetes") (not (dig "kubernetes" "token_file" "" .)) }}true{{ end -}}
{{- end -}}
{{- end -}}
