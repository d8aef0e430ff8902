---
# Alerts for xpd: docs/operations/alerts.md says what to do about each. The job must be called xpd. Where one
# Prometheus watches several clusters, give the targets of each a label cluster.
groups:
  - name: xpd
    rules:
      # Which node a target is, also while it is down, for as long as it is a member.
      - record: instance:xpd_node:known
        expr: |
          max by (cluster, instance, node) (
            xpd_node_info
            or (last_over_time(instance:xpd_node:known[1h]) and on (cluster, node) xpd_member_maintenance)
          )
      - record: instance:xpd_maintenance:on
        expr: instance:xpd_node:known and on (cluster, node) xpd_member_maintenance == 1

      # The cluster.
      - alert: XpdClusterDown
        expr: max by (cluster) (up{job="xpd"}) == 0 or absent(up{job="xpd"})
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No node answers Prometheus. pgctl status"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdclusterdown
      - alert: XpdNodeDown
        expr: up{job="xpd"} == 0 unless on (cluster, instance) instance:xpd_maintenance:on
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "xpd or its host is down at {{ $labels.instance }}. pgctl status"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdnodedown
      - alert: XpdCriticalFinding
        expr: |
          max by (cluster, code, node) (xpd_finding{severity="critical"} unless on (cluster, instance) instance:xpd_maintenance:on) > 0
          unless on (cluster, node) xpd_member_maintenance == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.code }} is critical {{ with $labels.node }}on {{ . }}{{ else }}for the cluster{{ end }}. pgctl why"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdcriticalfinding
      # That no further node can be spared is what a maintenance is known to cost.
      - alert: XpdFinding
        expr: |
          max by (cluster, code, node) (xpd_finding{severity="warning"} unless on (cluster, instance) instance:xpd_maintenance:on) > 0
          unless on (cluster, node) xpd_member_maintenance == 1
          unless on (cluster, code) (xpd_finding{code=~"XPD-D003|XPD-D005|XPD-D009"} and on (cluster) xpd_member_maintenance == 1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.code }} is a warning {{ with $labels.node }}on {{ . }}{{ else }}for the cluster{{ end }}. pgctl doctor"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdfinding
      # Other rules ignore the expected effects of such a pause. A pause that takes too long becomes the critical finding XPD-D001.
      - alert: XpdPlannedPause
        expr: max by (cluster) (xpd_planned_pause) == 1
        labels: {severity: info}
        annotations:
          summary: "Writes are paused for a major upgrade, a rollback or a restore. pgctl status"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdplannedpause
      - alert: XpdNobodyLeads
        expr: sum by (cluster) (xpd_raft_leader) < 1
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "Nobody leads, so no failover can happen. pgctl why"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdnobodyleads
      - alert: XpdNotOnePrimary
        expr: |
          sum by (cluster) (xpd_postgres_primary unless on (cluster, instance) instance:xpd_maintenance:on) != 1
          unless on (cluster) (xpd_planned_pause == 1 unless on (cluster) xpd_postgres_primary == 1)
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "No primary, or two that say so. pgctl status"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdnotoneprimary
      - alert: XpdEpochsDiffer
        expr: |
          max by (cluster) (xpd_failover_epoch)
          != min by (cluster) (xpd_failover_epoch unless on (cluster, instance) instance:xpd_maintenance:on)
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: "Nodes disagree on the epoch. pgctl status"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdepochsdiffer
      - alert: XpdFailedOver
        expr: sum by (cluster) (increase(xpd_failover_operations_total{kind="failover"}[10m])) > 0
        labels: {severity: info}
        annotations:
          summary: "There was a failover. pgctl history"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdfailedover
      - alert: XpdFailsOverOften
        expr: sum by (cluster) (increase(xpd_failover_operations_total{kind="failover"}[1h])) > 2.5
        labels: {severity: critical}
        annotations:
          summary: "Three failovers or more within an hour. pgctl history"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdfailsoveroften

      # PostgreSQL.
      - alert: XpdPostgresDown
        expr: |
          xpd_postgres_up == 0 unless on (cluster, instance) instance:xpd_maintenance:on
          unless on (cluster) xpd_planned_pause == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "PostgreSQL is down at {{ $labels.instance }}. pgctl doctor"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdpostgresdown
      - alert: XpdPrimaryRefusesWrites
        expr: xpd_postgres_refuses_writes > 0 unless on (cluster, instance) instance:xpd_maintenance:on
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "The primary at {{ $labels.instance }} refuses writes. pgctl why"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdprimaryrefuseswrites
      - alert: XpdArchiveWaits
        expr: xpd_postgres_archive_waiting_files > 10 unless on (cluster, instance) instance:xpd_maintenance:on
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "WAL is not archived at {{ $labels.instance }}. pgctl doctor"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdarchivewaits
      - alert: XpdDiskFillsUp
        expr: xpd_postgres_disk_free_bytes / xpd_postgres_disk_size_bytes < 0.1 unless on (cluster, instance) instance:xpd_maintenance:on
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Less than a tenth of the disk of {{ $labels.use }} is free at {{ $labels.instance }}"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpddiskfillsup
      # Not of a disk that is mostly free: an import, or WAL on its way to max_wal_size, comes to an end.
      - alert: XpdDiskFullSoon
        expr: |
          predict_linear(xpd_postgres_disk_free_bytes[1h], 4 * 3600) < 0
          and xpd_postgres_disk_free_bytes / xpd_postgres_disk_size_bytes < 0.4
          unless on (cluster, instance) instance:xpd_maintenance:on
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "At this pace the disk of {{ $labels.use }} at {{ $labels.instance }} is full within 4 hours"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpddiskfullsoon
      - alert: XpdWeakCommits
        expr: xpd_postgres_settings{state="weak"} > 0 unless on (cluster, instance) instance:xpd_maintenance:on
        labels: {severity: warning}
        annotations:
          summary: "Some commits do not wait for a standby at {{ $labels.instance }}. pgctl doctor"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdweakcommits
      - alert: XpdSettings
        expr: xpd_postgres_settings{state=~"refused|overridden"} > 0 unless on (cluster, instance) instance:xpd_maintenance:on
        labels: {severity: warning}
        annotations:
          summary: "A setting is refused, or was taken back, at {{ $labels.instance }}. pgctl doctor"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdsettings
      # By findings, which know of standbys that are delayed on purpose. Seconds since the last replay would grow on an idle cluster.
      - alert: XpdStandbyBehind
        expr: max by (cluster, node) (xpd_finding{code=~"XPD-D010|XPD-D011"}) > 0 unless on (cluster, node) xpd_member_maintenance == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The standby {{ $labels.node }} falls behind. pgctl status"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdstandbybehind
      - alert: XpdStandbysSlow
        expr: min by (cluster) (xpd_postgres_standby_lag_seconds{stage="flush"} unless on (cluster, node) xpd_member_maintenance == 1) > 0.05
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Commits wait over 50 ms even for the quickest standby. pgctl top"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdstandbysslow
      - alert: XpdLockQueue
        expr: |
          max by (cluster, instance, datname) (pg_stat_activity_max_tx_duration{job="xpd", wait_event_type="Lock", wait_event!="advisory"}) > 10
          unless on (cluster, instance) instance:xpd_maintenance:on
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "Sessions wait for a lock in {{ $labels.datname }} at {{ $labels.instance }}. pgctl doctor names who holds it"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdlockqueue
      - alert: XpdConnectionsRunOut
        expr: |
          sum by (cluster, instance) (pg_stat_database_numbackends{job="xpd"})
          > 0.9 * max by (cluster, instance) (pg_settings_max_connections - pg_settings_superuser_reserved_connections)
          unless on (cluster, instance) instance:xpd_maintenance:on
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Over 90 % of PostgreSQL's connections are taken at {{ $labels.instance }}. pgctl top"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdconnectionsrunout
      - alert: XpdIdleTransaction
        expr: |
          max by (cluster, instance, datname, usename) (pg_stat_activity_max_tx_duration{job="xpd", state="idle in transaction"}) > 900
          unless on (cluster, instance) instance:xpd_maintenance:on
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.usename }} has left a transaction open in {{ $labels.datname }} at {{ $labels.instance }}"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdidletransaction
      # They count transactions, whatever their names say.
      - alert: XpdWraparound
        expr: |
          max by (cluster, datname) (
            (pg_database_wraparound_age_datfrozenxid_seconds{job="xpd"} > 1e9 or pg_database_wraparound_age_datminmxid_seconds{job="xpd"} > 1e9)
            unless on (cluster, instance) instance:xpd_maintenance:on
          )
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Half of the transaction ids of {{ $labels.datname }} are used up. pgctl tune checks"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdwraparound
      - alert: XpdFiguresMissing
        expr: |
          pg_exporter_last_scrape_error{job="xpd"} == 1 and on (cluster, instance) xpd_postgres_up == 1
          unless on (cluster, instance) instance:xpd_maintenance:on
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Some of PostgreSQL's figures cannot be read at {{ $labels.instance }}, and alerts on them are blind"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdfiguresmissing

      # Requests.
      - alert: XpdCallersWait
        expr: |
          xpd_pool_waiting_callers > 0 unless on (cluster, instance) instance:xpd_maintenance:on
          unless on (cluster) xpd_planned_pause == 1
        for: 5s
        labels: {severity: warning}
        annotations:
          summary: "Requests wait for a primary, or for a connection to it, at {{ $labels.instance }}. pgctl top"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdcallerswait
      - alert: XpdOverloaded
        expr: |
          rate(xpd_group_overloaded_total[1m]) > 0 unless on (cluster, instance) instance:xpd_maintenance:on
          unless on (cluster) max_over_time(xpd_planned_pause[2m]) == 1
        labels: {severity: critical}
        annotations:
          summary: "Requests are refused at {{ $labels.instance }}: too much is waiting. pgctl top"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdoverloaded
      - alert: XpdRequestsFail
        expr: |
          sum by (cluster) (
            rate(xpd_http_request_duration_seconds_count{route=~"/v1/(treatments|exposures|events).*|/ofrep/v1/evaluate.*", code=~"5.."}[5m])
            unless on (cluster, instance) instance:xpd_maintenance:on
          ) > 0.01 * sum by (cluster) (rate(xpd_http_request_duration_seconds_count{route=~"/v1/(treatments|exposures|events).*|/ofrep/v1/evaluate.*"}[5m]))
          unless on (cluster) max_over_time(xpd_planned_pause[5m]) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Over 1 % of the requests of shops fail. pgctl why"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdrequestsfail
      - alert: XpdOldDefinitions
        expr: |
          (xpd_definitions_age_seconds > 10 or xpd_definitions_age_seconds < 0) unless on (cluster, instance) instance:xpd_maintenance:on
          unless on (cluster) xpd_planned_pause == 1
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: "Old definitions are served at {{ $labels.instance }}"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdolddefinitions

      # Experiments.
      - alert: XpdSplitBroken
        expr: min by (cluster, experiment) (xpd_experiment_split_p_value) < 0.001
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The units of {{ $labels.experiment }} are not split as its weights say. xpd report {{ $labels.experiment }}"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdsplitbroken
      - alert: XpdRuleFails
        expr: sum by (cluster, experiment) (rate(xpd_rule_failures_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The rule of {{ or $labels.experiment \"an experiment\" }} cannot be evaluated, and leaves units out"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdrulefails

      # Access.
      - alert: XpdWrongTokens
        expr: sum by (cluster) (rate(xpd_access_total{result=~"unknown|limited"}[5m]) unless on (cluster, instance) instance:xpd_maintenance:on) > 0.1
        labels: {severity: warning}
        annotations:
          summary: "Somebody tries tokens"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdwrongtokens
      - alert: XpdTokenFile
        expr: xpd_access_tokens_stale > 0 unless on (cluster, instance) instance:xpd_maintenance:on
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The token file is broken at {{ $labels.instance }}"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdtokenfile
      - alert: XpdTokenExpires
        expr: xpd_access_token_expiry_timestamp_seconds - time() < 14 * 86400 unless on (cluster, instance) instance:xpd_maintenance:on
        labels: {severity: warning}
        annotations:
          summary: "A token of a shop expires soon. xpd token list"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdtokenexpires
      - alert: XpdCertificateEnds
        expr: xpd_tls_certificate_expiry_timestamp_seconds - time() < 30 * 86400 unless on (cluster, instance) instance:xpd_maintenance:on
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} ends soon. Run rotate-certificates.yml"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdcertificateends

  # The objective: 999 of 1,000 requests for treatments are answered within 10 ms. For another, change le and 0.001.
  - name: xpd-objective
    interval: 30s
    rules:
      - record: cluster:xpd_treatments:rate5m
        expr: |
          sum by (cluster) (
            rate(xpd_http_request_duration_seconds_count{route="/v1/treatments"}[5m])
            unless on (cluster, instance) instance:xpd_maintenance:on
          )
      - record: cluster:xpd_treatments_in_time:rate5m
        expr: |
          sum by (cluster) (
            rate(xpd_http_request_duration_seconds_bucket{route="/v1/treatments", le="0.01"}[5m])
            unless on (cluster, instance) instance:xpd_maintenance:on
          )
      # The long window says that it matters, the short one that it goes on. Below one request a second a share says little.
      - alert: XpdLatencyBurnsFast
        expr: |
          1 - sum_over_time(cluster:xpd_treatments_in_time:rate5m[1h]) / sum_over_time(cluster:xpd_treatments:rate5m[1h]) > 14.4 * 0.001
          and 1 - cluster:xpd_treatments_in_time:rate5m / cluster:xpd_treatments:rate5m > 14.4 * 0.001
          and avg_over_time(cluster:xpd_treatments:rate5m[1h]) > 1
          unless on (cluster) max_over_time(xpd_planned_pause[5m]) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "So many treatments take over 10 ms that a month's allowance lasts two days. pgctl top"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdlatencyburnsfast
      - alert: XpdLatencyBurns
        expr: |
          1 - sum_over_time(cluster:xpd_treatments_in_time:rate5m[6h]) / sum_over_time(cluster:xpd_treatments:rate5m[6h]) > 6 * 0.001
          and 1 - sum_over_time(cluster:xpd_treatments_in_time:rate5m[30m]) / sum_over_time(cluster:xpd_treatments:rate5m[30m]) > 6 * 0.001
          and avg_over_time(cluster:xpd_treatments:rate5m[6h]) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "So many treatments take over 10 ms that a month's allowance lasts five days. pgctl top"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdlatencyburns
