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
              description: They wait for each other's locks and cannot continue. The page Waits shows them, and which lock to release.
              runbook: /usr/share/doc/zooscope/docs/runbooks/deadlock.md
      - eval_time: 90s
        alertname: ZooKeeperDeadlock
        exp_alerts: []
      - eval_time: 10m
        alertname: ZooscopeDown
        exp_alerts: []
  - name: long waits, stuck queues and other problems are separate alerts
    interval: 15s
    input_series:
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
              runbook: /usr/share/doc/zooscope/docs/runbooks/stuck-lock.md
      - eval_time: 2m
        alertname: ZooKeeperQueueStuck
        exp_alerts:
          - exp_labels:
              cluster: prod
              severity: warning
            exp_annotations:
              summary: 2 queues of prod do not move
              description: They have no consumer, or an item that their consumer cannot process. The page Queues shows them.
              runbook: /usr/share/doc/zooscope/docs/runbooks/stopped-queue.md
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
              description: No problems of locks and queues are detected.
              runbook: /usr/share/doc/zooscope/docs/runbooks/console-unhealthy.md
