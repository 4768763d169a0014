{{/* The text of zooscope.toml. */}}
{{- define "zooscope.config" -}}
{{- $config := deepCopy .Values.config -}}
{{- with .Values.clusters -}}
  {{- $_ := set $config "cluster" . -}}
{{- end -}}
{{- if .Values.ingress.enabled -}}
  {{- $_ := set $config "allowed_hosts" (prepend ($config.allowed_hosts | default list) .Values.ingress.host | uniq) -}}
  {{- $_ := set $config "public_url" (include "zooscope.publicUrl" .) -}}
{{- end -}}
{{- include "zooscope.tomlPairs" (dict "table" $config "separator" "\n") -}}
{{- end -}}

{{/*
Helm reads each number of a values file as a float. Its `toToml` then writes 5.0, which the console refuses where it expects an integer.
`toJson` writes 5, and its strings and booleans are valid TOML too.
*/}}
{{- define "zooscope.tomlValue" -}}
{{- if kindIs "map" . -}}
  {{- printf "{%s}" (include "zooscope.tomlPairs" (dict "table" . "separator" ", ")) -}}
{{- else if kindIs "slice" . -}}
  {{- $items := list -}}
  {{- range . -}}
    {{- $items = append $items (include "zooscope.tomlValue" .) -}}
  {{- end -}}
  {{- printf "[%s]" (join ", " $items) -}}
{{- else -}}
  {{- toJson . -}}
{{- end -}}
{{- end -}}

{{/* TOML has no null, so such keys are left out. */}}
{{- define "zooscope.tomlPairs" -}}
{{- $pairs := list -}}
{{- range $key, $value := .table -}}
  {{- if not (kindIs "invalid" $value) -}}
    {{- $name := regexMatch "^[A-Za-z0-9_-]+$" $key | ternary $key (toJson $key) -}}
    {{- $pairs = append $pairs (printf "%s = %s" $name (include "zooscope.tomlValue" $value)) -}}
  {{- end -}}
{{- end -}}
{{- join .separator $pairs -}}
{{- end -}}
