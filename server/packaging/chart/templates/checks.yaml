{{- /* Refuses unsafe and incomplete values before an upgrade stops the running console. */ -}}
{{- $config := .Values.config -}}
{{- $mode := $config.auth.mode -}}
{{- $ingress := .Values.ingress -}}

{{- if $config.cluster -}}
  {{- fail "config.cluster: move it to `clusters`" -}}
{{- end -}}
{{- if $config.data_dir -}}
  {{- fail "config.data_dir: remove it; `persistence` provides the data folder" -}}
{{- end -}}

{{- /* Secrets */ -}}
{{- if $config.auth.user -}}
  {{- fail "config.auth.user: password hashes must not be in a ConfigMap; put the users into a Secret, and set config.auth.users_file" -}}
{{- end -}}
{{- range $config.alert -}}
  {{- if and .url (or (eq (toString .format) "slack") (regexMatch "^[a-z]+://[^/]*@" .url)) -}}
    {{- fail "config.alert: the url of Slack, or one with a password, must not be in a ConfigMap; put it into a Secret, and set url_file" -}}
  {{- end -}}
{{- end -}}
{{- if ($config.heartbeat | default dict).url -}}
  {{- fail "config.heartbeat: its url must not be in a ConfigMap; put it into a Secret, and set url_file" -}}
{{- end -}}
{{- $fileKey := `\b(\w+_file|ca|certificate|key|keystore|keytab) = "/secrets/([^/"]+)/` -}}
{{- range regexFindAll $fileKey (include "zooscope.config" .) -1 -}}
  {{- $secret := regexReplaceAll $fileKey . "${2}" -}}
  {{- if not (has $secret $.Values.secrets) -}}
    {{- fail (printf "secrets: add %s, because the configuration names a file in /secrets/%s" $secret $secret) -}}
  {{- end -}}
{{- end -}}

{{- /* Sign-in and encryption */ -}}
{{- range $keyMode, $key := dict "static" "users_file" "oidc" "oidc" "proxy" "proxy" -}}
  {{- if and (eq $mode $keyMode) (not (get $config.auth $key)) -}}
    {{- fail (printf "config.auth.%s: required if config.auth.mode is %s" $key $mode) -}}
  {{- else if and (ne $mode $keyMode) (get $config.auth $key) -}}
    {{- fail (printf "config.auth.mode: must be %s if config.auth.%s is set" $keyMode $key) -}}
  {{- end -}}
{{- end -}}
{{- if and $ingress.enabled (not $ingress.host) -}}
  {{- fail "ingress.host: set the host name that browsers use, such as ops.example.com" -}}
{{- end -}}
{{- if and $ingress.enabled (not $config.trusted_proxies) -}}
  {{- fail "config.trusted_proxies: set the network from which the ingress controller connects, such as [10.42.0.0/16]" -}}
{{- end -}}
{{- range $config.trusted_proxies -}}
  {{- if regexMatch "/0+$" . -}}
    {{- fail (printf "config.trusted_proxies: %s lets every client claim another address; set the network of your proxy, such as [10.42.0.0/16]" .) -}}
  {{- end -}}
{{- end -}}
{{- if and (ne $mode "key") (not (or $config.tls $config.trusted_proxies)) -}}
  {{- fail "config.auth.mode: sign-in needs encryption; enable the ingress, or set config.tls, or config.trusted_proxies for a proxy of your own" -}}
{{- end -}}
{{- if and (ne $mode "key") (not (or $ingress.enabled $config.allowed_hosts)) -}}
  {{- fail "config.allowed_hosts: set the host name that browsers use, such as [ops.example.com]" -}}
{{- end -}}
{{- if and (ne .Values.service.type "ClusterIP") (not $config.tls) -}}
  {{- fail "service.type: this would publish the console without encryption; set config.tls, or use ClusterIP and the ingress" -}}
{{- end -}}

{{- /* Network policy */ -}}
{{- $policy := .Values.networkPolicy -}}
{{- if and $policy.enabled $ingress.enabled (not $policy.consoleFrom) -}}
  {{- fail "networkPolicy.consoleFrom: add the ingress controller, or it cannot reach the console" -}}
{{- end -}}
{{- if and $policy.enabled .Values.serviceMonitor.enabled (not $policy.metricsFrom) -}}
  {{- fail "networkPolicy.metricsFrom: add Prometheus, or it cannot read the metrics" -}}
{{- end -}}

{{- /* Storage */ -}}
{{- if and (not .Values.persistence.enabled) .Values.persistence.existingClaim -}}
  {{- fail "persistence.enabled: must be true if persistence.existingClaim is set" -}}
{{- end -}}
{{- if not (or .Values.persistence.enabled (eq $mode "key") $config.read_only) -}}
  {{- fail "persistence.enabled: the audit log of actions would end with the pod; enable it, or set config.read_only" -}}
{{- end -}}

{{- /* Pods */ -}}
{{- $needsToken := include "zooscope.needsToken" . -}}
{{- if and $needsToken (not (or .Values.rbac.listPods .Values.serviceAccountName)) -}}
  {{- fail "rbac.listPods: a cluster with `kubernetes` needs this permission; set it to true, or set serviceAccountName to an account that has it" -}}
{{- end -}}
{{- if and .Values.rbac.listPods (not $needsToken) -}}
  {{- fail "rbac.listPods: no cluster uses this permission; add `kubernetes: {}` to each cluster whose clients run here" -}}
{{- end -}}
