---
rule_files: [../../../ansible/roles/monitoring/files/alerts.yml]
evaluation_interval: 5s
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="xpd", instance="n1"}', values: 1 1 0 0}
      - {series: 'xpd_raft_leader{job="xpd", instance="n1"}', values: 1 1 stale}
    promql_expr_test:
      - expr: ALERTS
        eval_time: 1m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="XpdNodeDown"}', value: 1}
          - {labels: '{alertname="XpdClusterDown"}', value: 1}
