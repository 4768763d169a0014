# promtool test rules zooscope.rules.test.yml
rule_files:
  - zooscope.rules.yml
evaluation_interval: 15s
tests:
  - name: a deadlock alerts within a minute and ends
    interval: 15s
    input_series:
      - series: zooscope_build_info{version="1"}
        values: 1x40
      - series: zooscope_console_info{instance="a", url="https://other.example"}
        values: 1x40
      - series: zooscope_live{instance="a", cluster="staging"}
        values: 1x40
      - series: zooscope_console_info{instance="b", url="https://zk.example/ops"}
        values: 1x40
      - series: zooscope_live{instance="b", cluster="prod"}
        values: 1x40
      - series: zooscope_deadlocks{cluster="prod"}
        values: 0 1x3 0x36
    alert_rule_test:
      - eval_time: 45s
        alertname: ZooKeeperDeadlock
        exp_alerts:
          - exp_labels:
              cluster: prod
              severity: critical
            exp_annotations:
              summary: Clients of prod are deadlocked
              description: They wait for each other's locks and cannot continue. The page of the problem shows them, and which lock to release.
              runbook_url: https://zk.example/ops/c/prod/problems?type=deadlock
      - eval_time: 90s
        alertname: ZooKeeperDeadlock
        exp_alerts: []
      - eval_time: 10m
        alertname: ZooscopeDown
        exp_alerts: []
  - name: long waits, stuck queues and other problems are separate alerts
    interval: 15s
    input_series:
      - series: zooscope_console_info{instance="b", url="https://zk.example/ops"}
        values: 1x10
      - series: zooscope_live{instance="b", cluster="prod"}
        values: 1x10
      - series: zooscope_lock_longest_wait_seconds{cluster="prod"}
        values: 0+15x40
      - series: zooscope_problems{cluster="prod", type="waiting_long", severity="critical"}
        values: 1x40
      - series: zooscope_problems{cluster="prod", type="no_consumer", severity="warn"}
        values: 2x40
    alert_rule_test:
      - eval_time: 2m
        alertname: ZooKeeperLockWait
        exp_alerts:
          - exp_labels:
              cluster: prod
              severity: warning
            exp_annotations:
              summary: A client of prod has waited 2m 0s for a lock
              description: The page Locks shows who holds it.
              runbook_url: https://zk.example/ops/c/prod/locks
      - eval_time: 2m
        alertname: ZooKeeperQueueStuck
        exp_alerts:
          - exp_labels:
              cluster: prod
              severity: warning
            exp_annotations:
              summary: 2 queues of prod do not move
              description: They have no consumer, or an item that their consumer cannot process. The page Queues shows them.
              runbook_url: https://zk.example/ops/c/prod/queues
      - eval_time: 5m
        alertname: ZooKeeperProblem
        exp_alerts: []
      - eval_time: 10m
        alertname: ZooscopeDown
        exp_alerts:
          - exp_labels:
              severity: warning
            exp_annotations:
              summary: Prometheus gets no metrics from Zooscope
              description: These rules detect no problems. If the console opens, check the scrape. Otherwise read its log, and restart it.
              runbook_url: https://zk.example/ops/
  - name: the other alerts link to the console too
    interval: 15s
    input_series:
      - series: zooscope_console_info{instance="b", url="https://zk.example/ops"}
        values: 1x40
      - series: zooscope_live{instance="b", cluster="prod"}
        values: 0x40
      - series: zooscope_problems{instance="b", cluster="prod", type="two_holders", severity="critical"}
        values: 1x40
      - series: zooscope_audit_log_damaged{instance="b"}
        values: 1x40
    alert_rule_test:
      - eval_time: 3m
        alertname: ZooKeeperProblem
        exp_alerts:
          - exp_labels:
              cluster: prod
              type: two_holders
              severity: critical
            exp_annotations:
              summary: "Critical problem in prod: two_holders"
              description: Open it on the page Problems, or run `zooscope problems --explain`.
              runbook_url: https://zk.example/ops/c/prod/problems?type=two_holders
      - eval_time: 3m
        alertname: ZooKeeperUnreachable
        exp_alerts:
          - exp_labels:
              instance: b
              cluster: prod
              severity: critical
            exp_annotations:
              summary: Zooscope cannot follow prod
              description: ZooKeeper does not answer or has no quorum, or its tree is too large for the console.
              runbook_url: https://zk.example/ops/c/prod/ensemble
      - eval_time: 3m
        alertname: ZooscopeAuditLogDamaged
        exp_alerts:
          - exp_labels:
              instance: b
              severity: warning
            exp_annotations:
              summary: Zooscope refuses all actions, because its audit log is damaged
              description: "`zooscope audit set-aside` starts a new log."
              runbook_url: https://zk.example/ops/
