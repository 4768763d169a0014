# Alert rules for the metrics of Zooscope. Add this file to `rule_files` in prometheus.yml, and the console to `scrape_configs`.
# Each `runbook_url` is a page of the console. Its address is `public_url`, which the metric `zooscope_console_info` reports.
groups:
  - name: zooscope
    rules:
      # The console decides when an alert opens, escalates and ends. There is no `for`, because the console has waited already.
      # A missing console has not ended its alerts. They last for ten minutes without its metrics, so that a restart does not page again, and
      # for a day if no other console sees the cluster.
      - alert: ZooKeeperProblem
        expr: |
          max without (instance, pod, service) (
            zooscope_incident{severity="critical"}
            or
            (
              last_over_time(zooscope_incident[10m]) unless on (job, instance, cluster) zooscope_live
              or
              last_over_time(zooscope_incident[1d]) unless on (job, instance) zooscope_build_info unless on (job, cluster) zooscope_live == 1
            ) and on (job, cluster, problem, severity) ALERTS{alertname="ZooKeeperProblem", severity="critical"}
          )
        labels:
          severity: critical
        annotations:
          summary: "Critical problem in {{ $labels.cluster }}: {{ $labels.problem }}"
          description: The page of the incident shows its cause and its fix.
          # Each console numbers its own incidents, so the address and the number come from one series. A running console is preferred.
          runbook_url: &incident >-
            {{ $incident := printf "zooscope_incident{job=%q, cluster=%q, problem=%q}" $labels.job $labels.cluster $labels.problem -}}
            {{ with printf "(%s or on () max by (instance) (last_over_time(%s[1d]))) * on (instance) group_left (url) topk by (instance) (1, zooscope_console_info or on (instance) last_over_time(zooscope_console_info[1d]))" $incident $incident | query | sortByLabel "url" -}}
            {{ . | first | label "url" }}/c/{{ $labels.cluster }}/incident?id={{ . | first | value | printf "%.0f" }}{{ end }}
      # A warning that becomes critical stays open beside the critical alert, because Alertmanager would otherwise report it as resolved.
      - alert: ZooKeeperProblem
        expr: |
          max without (instance, pod, service, severity) (
            zooscope_incident{severity="warning"}
            or
            (
              zooscope_incident
              or
              last_over_time(zooscope_incident[10m]) unless on (job, instance, cluster) zooscope_live
              or
              last_over_time(zooscope_incident[1d]) unless on (job, instance) zooscope_build_info unless on (job, cluster) zooscope_live == 1
            ) and on (job, cluster, problem) ALERTS{alertname="ZooKeeperProblem", severity="warning"}
          )
        labels:
          severity: warning
        annotations:
          summary: "Warning in {{ $labels.cluster }}: {{ $labels.problem }}"
          description: The page of the incident shows its cause and its fix.
          runbook_url: *incident
      # A safety net. The console itself reports an outage, a stalled scan and a tree that is too large as problems.
      - alert: ZooKeeperUnreachable
        expr: |
          zooscope_live == 0
            unless zooscope_scanning == 1
            unless on (instance, cluster) zooscope_problems{type=~"ensemble_down|no_live_data"}
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Zooscope cannot follow {{ $labels.cluster }}
          description: The console has no live data, so it cannot detect problems. Its banner says why.
          runbook_url: >-
            {{ with printf "zooscope_console_info{instance=%q}" $labels.instance | query -}}
            {{ . | first | label "url" }}/c/{{ $labels.cluster }}/ensemble{{ end }}
      # It fires for each cluster that has lost all its consoles within the last day, and also if there is no console at all. A cluster
      # that was removed from a console which still runs does not count.
      - alert: ZooscopeDown
        expr: |
          (
            group by (job, cluster) (last_over_time(zooscope_live[1d]) unless on (job, instance) zooscope_build_info)
              unless on (job, cluster) zooscope_live
          )
          or on () absent(zooscope_build_info)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Prometheus gets no metrics from Zooscope{{ with $labels.cluster }} about {{ . }}{{ end }}
          description: These rules detect no problems. If the console opens, check the scrape. Otherwise read its log, and restart it.
          runbook_url: >-
            {{ with printf "last_over_time(zooscope_console_info[1d]) and on (instance) last_over_time(zooscope_live{job=%q, cluster=%q}[1d])" $labels.job $labels.cluster | query -}}
            {{ . | first | label "url" }}/{{ end }}
      # Only 100 alerts of a cluster get a series. Critical ones come first, so a warning is enough for the rest.
      - alert: ZooscopeAlertsLeftOut
        expr: zooscope_incidents_left_out > 0
        labels:
          severity: warning
        annotations:
          summary: "Prometheus misses {{ $value }} of the alerts in {{ $labels.cluster }}"
          description: Only 100 alerts of a cluster get a series. An alert that loses its series looks resolved. The console lists all of them.
          runbook_url: >-
            {{ with printf "zooscope_console_info{instance=%q}" $labels.instance | query -}}
            {{ . | first | label "url" }}/c/{{ $labels.cluster }}/problems{{ end }}
      - alert: ZooscopeAuditLogDamaged
        expr: zooscope_audit_log_damaged > 0
        labels:
          severity: warning
        annotations:
          summary: Zooscope refuses all actions, because its audit log is damaged
          description: "`zooscope audit set-aside` starts a new log."
          runbook_url: >-
            {{ with printf "zooscope_console_info{instance=%q}" $labels.instance | query }}{{ . | first | label "url" }}/{{ end }}
