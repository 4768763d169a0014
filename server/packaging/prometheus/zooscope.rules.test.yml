# promtool test rules zooscope.rules.test.yml
rule_files:
  - zooscope.rules.yml
evaluation_interval: 15s
tests:
  - name: an incident pages once, and neither its escalation nor a restart resolves it
    interval: 15s
    input_series:
      - series: zooscope_build_info{version="1"}
        values: 1x40
      - series: zooscope_console_info{instance="a", url="https://other.example"}
        values: 1x40
      - series: zooscope_console_info{instance="b", url="https://zk.example/ops"}
        values: 1x3 stale _ 1x34
      - series: zooscope_live{instance="b", cluster="prod"}
        values: 1x3 stale _ 1x34
      - series: zooscope_incident{instance="b", cluster="prod", problem="lock:/a", lock="/a", severity="warning"}
        values: 7 7 stale
      - series: zooscope_incident{instance="b", cluster="prod", problem="lock:/a", lock="/a", severity="critical"}
        values: _x2 7 7 stale _ 7 7 stale
    alert_rule_test:
      - eval_time: 15s
        alertname: ZooKeeperProblem
        exp_alerts:
          - &warning
            exp_labels:
              cluster: prod
              problem: lock:/a
              lock: /a
              severity: warning
            exp_annotations:
              summary: "Warning in prod: lock:/a"
              description: The page of the incident shows its cause and its fix.
              runbook_url: https://zk.example/ops/c/prod/incident?id=7
      - eval_time: 30s
        alertname: ZooKeeperProblem
        exp_alerts: &page
          - *warning
          - exp_labels:
              cluster: prod
              problem: lock:/a
              lock: /a
              severity: critical
            exp_annotations:
              summary: "Critical problem in prod: lock:/a"
              description: The page of the incident shows its cause and its fix.
              runbook_url: https://zk.example/ops/c/prod/incident?id=7
      - eval_time: 45s
        alertname: ZooKeeperProblem
        exp_alerts: *page
      - eval_time: 75s
        alertname: ZooKeeperProblem
        exp_alerts: *page
      - eval_time: 105s
        alertname: ZooKeeperProblem
        exp_alerts: *page
      - eval_time: 2m
        alertname: ZooKeeperProblem
        exp_alerts: []
      - eval_time: 10m
        alertname: ZooscopeDown
        exp_alerts: []
  - name: only the console that has an alert ends it, or another one that sees the cluster
    interval: 15s
    input_series:
      - series: zooscope_console_info{instance="a", url="https://a.example"}
        values: 1x4 stale
      - series: zooscope_incident{instance="a", cluster="prod", problem="lock:/a", severity="critical"}
        values: 3x4 stale
      - series: zooscope_incident{instance="a", cluster="shared", problem="lock:/a", severity="critical"}
        values: 4x4 stale
      - series: zooscope_live{instance="b", cluster="prod"}
        values: 0x239 1x40
      - series: zooscope_live{instance="b", cluster="shared"}
        values: 1x280
    alert_rule_test:
      - eval_time: 9m
        alertname: ZooKeeperProblem
        exp_alerts:
          - &unseen
            exp_labels:
              cluster: prod
              problem: lock:/a
              severity: critical
            exp_annotations:
              summary: "Critical problem in prod: lock:/a"
              description: The page of the incident shows its cause and its fix.
              runbook_url: https://a.example/c/prod/incident?id=3
          - exp_labels:
              cluster: shared
              problem: lock:/a
              severity: critical
            exp_annotations:
              summary: "Critical problem in shared: lock:/a"
              description: The page of the incident shows its cause and its fix.
              runbook_url: https://a.example/c/shared/incident?id=4
      - eval_time: 59m
        alertname: ZooKeeperProblem
        exp_alerts: [*unseen]
      - eval_time: 61m
        alertname: ZooKeeperProblem
        exp_alerts: []
  - name: a scan and a reported problem are not unreachable
    interval: 15s
    input_series:
      - series: zooscope_live{instance="b", cluster="scan"}
        values: 0x40
      - series: zooscope_scanning{instance="b", cluster="scan"}
        values: 1x40
      - series: zooscope_live{instance="b", cluster="down"}
        values: 0x40
      - series: zooscope_problems{instance="b", cluster="down", type="ensemble_down"}
        values: 1x40
      - series: zooscope_live{instance="b", cluster="large"}
        values: 0x40
      - series: zooscope_problems{instance="b", cluster="large", type="no_live_data"}
        values: 1x40
    alert_rule_test:
      - eval_time: 10m
        alertname: ZooKeeperUnreachable
        exp_alerts: []
  - name: a problem that has ended does not page, and a missing console does
    interval: 15s
    input_series:
      - series: zooscope_console_info{instance="b", url="https://zk.example/ops"}
        values: 1x10
      - series: zooscope_live{instance="b", cluster="prod"}
        values: 1x10 stale
      - series: zooscope_incident{instance="b", cluster="prod", problem="lock:/a", lock="/a", severity="critical"}
        values: 7 stale
    alert_rule_test:
      - eval_time: 1m
        alertname: ZooKeeperProblem
        exp_alerts: []
      - eval_time: 9m
        alertname: ZooKeeperProblem
        exp_alerts: []
      - eval_time: 10m
        alertname: ZooscopeDown
        exp_alerts:
          - exp_labels:
              cluster: prod
              severity: critical
            exp_annotations:
              summary: Prometheus gets no metrics from Zooscope about prod
              description: These rules detect no problems. If the console opens, check the scrape. Otherwise read its log, and restart it.
              runbook_url: https://zk.example/ops/
  - name: only a cluster that has lost all its consoles pages
    interval: 15s
    input_series:
      - series: zooscope_build_info{instance="alive"}
        values: 1x60
      - series: zooscope_console_info{instance="alive", url="https://alive.example"}
        values: 1x60
      - series: zooscope_console_info{instance="dead", url="https://dead.example"}
        values: 1x4 stale
      - series: zooscope_live{instance="dead", cluster="prod"}
        values: 1x4 stale
      - series: zooscope_live{instance="dead", cluster="shared"}
        values: 1x4 stale
      - series: zooscope_live{instance="alive", cluster="shared"}
        values: 1x60
      - series: zooscope_live{instance="alive", cluster="removed"}
        values: 1x4 stale
    alert_rule_test:
      - eval_time: 8m
        alertname: ZooscopeDown
        exp_alerts:
          - exp_labels:
              cluster: prod
              severity: critical
            exp_annotations:
              summary: Prometheus gets no metrics from Zooscope about prod
              description: These rules detect no problems. If the console opens, check the scrape. Otherwise read its log, and restart it.
              runbook_url: https://dead.example/
  - name: no console at all pages
    interval: 15s
    alert_rule_test:
      - eval_time: 6m
        alertname: ZooscopeDown
        exp_alerts:
          - exp_labels:
              severity: critical
            exp_annotations:
              summary: Prometheus gets no metrics from Zooscope
              description: These rules detect no problems. If the console opens, check the scrape. Otherwise read its log, and restart it.
              runbook_url: ""
  - name: a link has the address and the number of one running console
    interval: 15s
    input_series:
      - series: zooscope_console_info{job="z", instance="a", url="https://a.example"}
        values: 1x4 stale
      - series: zooscope_console_info{job="z", instance="b", url="https://b.example"}
        values: 1x20
      - series: zooscope_live{job="z", instance="b", cluster="prod"}
        values: 1x20
      - series: zooscope_incident{job="z", instance="a", cluster="prod", problem="lock:/a", severity="critical"}
        values: 3x4 stale
      - series: zooscope_incident{job="z", instance="b", cluster="prod", problem="lock:/a", severity="critical"}
        values: 90x20
    alert_rule_test:
      - eval_time: 30s
        alertname: ZooKeeperProblem
        exp_alerts:
          - exp_labels: &labels
              job: z
              cluster: prod
              problem: lock:/a
              severity: critical
            exp_annotations:
              summary: "Critical problem in prod: lock:/a"
              description: The page of the incident shows its cause and its fix.
              runbook_url: https://a.example/c/prod/incident?id=3
      - eval_time: 3m
        alertname: ZooKeeperProblem
        exp_alerts:
          - exp_labels: *labels
            exp_annotations:
              summary: "Critical problem in prod: lock:/a"
              description: The page of the incident shows its cause and its fix.
              runbook_url: https://b.example/c/prod/incident?id=90
  - name: the other alerts link to the console too
    interval: 15s
    input_series:
      - series: zooscope_console_info{instance="b", url="https://zk.example/ops"}
        values: 1x40
      - series: zooscope_live{instance="b", cluster="prod"}
        values: 0x40
      - series: zooscope_scanning{instance="b", cluster="prod"}
        values: 0x40
      - series: zooscope_audit_log_damaged{instance="b"}
        values: 1x40
      - series: zooscope_incidents_left_out{instance="b", cluster="prod"}
        values: 7x40
      - series: zooscope_incidents_left_out{instance="b", cluster="test"}
        values: 0x40
    alert_rule_test:
      - eval_time: 3m
        alertname: ZooscopeAlertsLeftOut
        exp_alerts:
          - exp_labels:
              instance: b
              cluster: prod
              severity: warning
            exp_annotations:
              summary: Prometheus misses 7 of the alerts in prod
              description: Only 100 alerts of a cluster get a series. An alert that loses its series looks resolved. The console lists all of them.
              runbook_url: https://zk.example/ops/c/prod/problems
      - eval_time: 6m
        alertname: ZooKeeperUnreachable
        exp_alerts:
          - exp_labels:
              instance: b
              cluster: prod
              severity: critical
            exp_annotations:
              summary: Zooscope cannot follow prod
              description: The console has no live data, so it cannot detect problems. Its banner says why.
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
