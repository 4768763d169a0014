# Alert rules for the metrics of Zooscope. Add this file to `rule_files` in prometheus.yml, and the console to `scrape_configs`.
# Each `runbook_url` is a page of the console. Its address is `public_url`, which the metric `zooscope_console_info` reports.
groups:
  - name: zooscope
    rules:
      - alert: ZooKeeperDeadlock
        expr: zooscope_deadlocks > 0
        for: 15s
        labels:
          severity: critical
        annotations:
          summary: Clients of {{ $labels.cluster }} are deadlocked
          description: They wait for each other's locks and cannot continue. The page of the problem shows them, and which lock to release.
          runbook_url: >-
            {{ with printf "zooscope_console_info and on (instance) zooscope_live{cluster=%q}" $labels.cluster | query -}}
            {{ . | first | label "url" }}/c/{{ $labels.cluster }}/problems?type=deadlock{{ end }}
      - alert: ZooKeeperLockWait
        expr: zooscope_lock_longest_wait_seconds > 60
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: A client of {{ $labels.cluster }} has waited {{ $value | humanizeDuration }} for a lock
          description: The page Locks shows who holds it.
          runbook_url: >-
            {{ with printf "zooscope_console_info and on (instance) zooscope_live{cluster=%q}" $labels.cluster | query -}}
            {{ . | first | label "url" }}/c/{{ $labels.cluster }}/locks{{ end }}
      - alert: ZooKeeperQueueStuck
        expr: sum by (cluster) (zooscope_problems{type=~"no_consumer|stuck_head|blocked_queue"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} queues of {{ $labels.cluster }} do not move"
          description: They have no consumer, or an item that their consumer cannot process. The page Queues shows them.
          runbook_url: >-
            {{ with printf "zooscope_console_info and on (instance) zooscope_live{cluster=%q}" $labels.cluster | query -}}
            {{ . | first | label "url" }}/c/{{ $labels.cluster }}/queues{{ end }}
      - alert: ZooKeeperProblem
        expr: sum by (cluster, type) (zooscope_problems{severity="critical", type!~"deadlock|ensemble_down|held_long|waiting_long"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Critical problem in {{ $labels.cluster }}: {{ $labels.type }}"
          description: Open it on the page Problems, or run `zooscope problems --explain`.
          runbook_url: >-
            {{ with printf "zooscope_console_info and on (instance) zooscope_live{cluster=%q}" $labels.cluster | query -}}
            {{ . | first | label "url" }}/c/{{ $labels.cluster }}/problems?type={{ $labels.type }}{{ end }}
      - alert: ZooKeeperUnreachable
        expr: zooscope_live == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Zooscope cannot follow {{ $labels.cluster }}
          description: ZooKeeper does not answer or has no quorum, or its tree is too large for the console.
          runbook_url: >-
            {{ with printf "zooscope_console_info and on (instance) zooscope_live{cluster=%q}" $labels.cluster | query -}}
            {{ . | first | label "url" }}/c/{{ $labels.cluster }}/ensemble{{ end }}
      - alert: ZooscopeDown
        expr: absent(zooscope_build_info)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Prometheus gets no metrics from Zooscope
          description: These rules detect no problems. If the console opens, check the scrape. Otherwise read its log, and restart it.
          runbook_url: >-
            {{ with query "last_over_time(zooscope_console_info[1d])" }}{{ . | first | label "url" }}/{{ end }}
      - alert: ZooscopeAlertsNotDelivered
        expr: increase(zooscope_alerts_failed_total[5m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Zooscope cannot deliver its own alerts
          description: "`zooscope test-alert` shows why."
          runbook_url: >-
            {{ with printf "zooscope_console_info{instance=%q}" $labels.instance | query }}{{ . | first | label "url" }}/{{ end }}
      - alert: ZooscopeAuditLogDamaged
        expr: zooscope_audit_log_damaged > 0
        labels:
          severity: warning
        annotations:
          summary: Zooscope refuses all actions, because its audit log is damaged
          description: "`zooscope audit set-aside` starts a new log."
          runbook_url: >-
            {{ with printf "zooscope_console_info{instance=%q}" $labels.instance | query }}{{ . | first | label "url" }}/{{ end }}
