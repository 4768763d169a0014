# Alert rules for the metrics of Zooscope. Add this file to `rule_files` in prometheus.yml, and the console to `scrape_configs`.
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
          description: They wait for each other's locks and cannot continue. The page Waits shows them, and which lock to release.
          runbook: /usr/share/doc/zooscope/docs/runbooks/deadlock.md
      - alert: ZooKeeperLockWait
        expr: zooscope_lock_longest_wait_seconds > 60
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: A client of {{ $labels.cluster }} has waited {{ $value | humanizeDuration }} for a lock
          description: The page Locks shows who holds it.
          runbook: /usr/share/doc/zooscope/docs/runbooks/stuck-lock.md
      - alert: ZooKeeperQueueStuck
        expr: sum by (cluster) (zooscope_problems{type=~"no_consumer|stuck_head|blocked_queue"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} queues of {{ $labels.cluster }} do not move"
          description: They have no consumer, or an item that their consumer cannot process. The page Queues shows them.
          runbook: /usr/share/doc/zooscope/docs/runbooks/stopped-queue.md
      - alert: ZooKeeperProblem
        expr: sum by (cluster, type) (zooscope_problems{severity="critical", type!~"deadlock|ensemble_down|held_long|waiting_long"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Critical problem in {{ $labels.cluster }}: {{ $labels.type }}"
          description: Open it on the page Problems, or run `zooscope problems --explain`.
          runbook: /usr/share/doc/zooscope/docs/reference/problem-types.md#{{ $labels.type }}
      - alert: ZooKeeperUnreachable
        expr: zooscope_live == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Zooscope cannot follow {{ $labels.cluster }}
          description: ZooKeeper does not answer, or has no quorum.
          runbook: /usr/share/doc/zooscope/docs/runbooks/zookeeper-unhealthy.md
      - alert: ZooscopeDown
        expr: absent(zooscope_build_info)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Prometheus gets no metrics from Zooscope
          description: No problems of locks and queues are detected.
          runbook: /usr/share/doc/zooscope/docs/runbooks/console-unhealthy.md
      - alert: ZooscopeAlertsNotDelivered
        expr: increase(zooscope_alerts_failed_total[5m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Zooscope cannot deliver its own alerts
          description: "`zooscope test-alert` shows why."
          runbook: /usr/share/doc/zooscope/docs/runbooks/console-unhealthy.md
      - alert: ZooscopeAuditLogDamaged
        expr: zooscope_audit_log_damaged > 0
        labels:
          severity: warning
        annotations:
          summary: Zooscope refuses all actions, because its audit log is damaged
          description: "`zooscope audit set-aside` starts a new log."
          runbook: /usr/share/doc/zooscope/docs/runbooks/console-unhealthy.md
