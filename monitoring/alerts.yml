---
# Prometheus alert rules for xpd. docs/operations/alerts.md has a runbook for each alert. The scrape job must be named xpd. If one
# Prometheus monitors several clusters, give the targets of each cluster a "cluster" label. The two sites of a cluster need
# different values.
groups:
  - name: xpd
    rules:
      # Maps each scrape target to its node name. The mapping persists while the target is down, as long as the node is a member.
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
          summary: "Prometheus cannot scrape any xpd node. Run pgctl status."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdclusterdown
      - alert: XpdNodeDown
        expr: up{job="xpd"} == 0 unless on (cluster, instance) instance:xpd_maintenance:on
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}: xpd or its host may be down. Run pgctl status."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdnodedown
      - alert: XpdCriticalFinding
        expr: |
          max by (cluster, code, node) (xpd_finding{severity="critical"} unless on (cluster, instance) instance:xpd_maintenance:on) > 0
          unless on (cluster, node) xpd_member_maintenance == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Critical finding {{ $labels.code }} {{ with $labels.node }}on {{ . }}{{ else }}for the cluster{{ end }}. Run pgctl why."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdcriticalfinding
      # Reduced redundancy is expected during maintenance, so this rule then ignores XPD-D003 (bare Raft majority), XPD-D005 (Raft
      # leader on the primary's host) and XPD-D009 (one more node failure would block writes).
      - alert: XpdFinding
        expr: |
          max by (cluster, code, node) (xpd_finding{severity="warning"} unless on (cluster, instance) instance:xpd_maintenance:on) > 0
          unless on (cluster, node) xpd_member_maintenance == 1
          unless on (cluster, code) (xpd_finding{code=~"XPD-D003|XPD-D005|XPD-D009"} and on (cluster) xpd_member_maintenance == 1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Warning finding {{ $labels.code }} {{ with $labels.node }}on {{ . }}{{ else }}for the cluster{{ end }}. Run pgctl doctor."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdfinding
      # Other rules ignore the expected effects of a planned pause. A pause that takes too long becomes the critical finding
      # XPD-D001 (writes are blocked).
      - alert: XpdPlannedPause
        expr: max by (cluster) (xpd_planned_pause) == 1
        labels: {severity: info}
        annotations:
          summary: "Writes are paused for a major upgrade, a rollback or a restore. Run pgctl status."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdplannedpause
      - alert: XpdNobodyLeads
        expr: sum by (cluster) (xpd_raft_leader) < 1
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "The cluster has no Raft leader, so no failover is possible. Run pgctl why."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdnobodyleads
      - alert: XpdNotOnePrimary
        expr: |
          sum by (cluster) (xpd_postgres_primary unless on (cluster, instance) instance:xpd_maintenance:on) != 1
          unless on (cluster) ((xpd_planned_pause == 1 or xpd_site_standby == 1) unless on (cluster) xpd_postgres_primary == 1)
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "No node, or more than one node, reports being the primary. Run pgctl status."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdnotoneprimary
      - alert: XpdEpochsDiffer
        expr: |
          max by (cluster) (xpd_failover_epoch)
          != min by (cluster) (xpd_failover_epoch unless on (cluster, instance) instance:xpd_maintenance:on)
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: "The nodes report different epochs, so a node has missed a change of primary. Run pgctl status."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdepochsdiffer
      - alert: XpdFailedOver
        expr: sum by (cluster) (increase(xpd_failover_operations_total{kind="failover"}[10m])) > 0
        labels: {severity: info}
        annotations:
          summary: "A failover happened in the last 10 minutes. Run pgctl history."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdfailedover
      - alert: XpdFailsOverOften
        expr: sum by (cluster) (increase(xpd_failover_operations_total{kind="failover"}[1h])) > 2.5
        labels: {severity: critical}
        annotations:
          summary: "Three or more failovers happened within an hour. Run pgctl history."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdfailsoveroften

      # The standby site. These rules use the best view of any node, so that one isolated node does not raise them.
      - alert: XpdSiteUnreachable
        expr: max by (cluster) (xpd_site_peer_reachable) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "No node reaches the other site. Run pgctl site status."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdsiteunreachable
      - alert: XpdSiteNotStreaming
        expr: max by (cluster) (xpd_site_streaming) == 0 and on (cluster) xpd_site_peer_reachable == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The standby site is not streaming from the primary. Run pgctl site status."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdsitenotstreaming
      - alert: XpdSiteBehind
        expr: min by (cluster) (xpd_site_lag_seconds) > 30 and on (cluster) xpd_site_streaming == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The standby site lags by more than 30 s. Run pgctl site status."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdsitebehind

      # PostgreSQL.
      - alert: XpdPostgresDown
        expr: |
          xpd_postgres_up == 0 unless on (cluster, instance) instance:xpd_maintenance:on
          unless on (cluster) xpd_planned_pause == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "PostgreSQL is down on {{ $labels.instance }}. Run pgctl doctor."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdpostgresdown
      - alert: XpdPrimaryRefusesWrites
        expr: xpd_postgres_refuses_writes > 0 unless on (cluster, instance) instance:xpd_maintenance:on
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "The primary on {{ $labels.instance }} rejects writes. Run pgctl why."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdprimaryrefuseswrites
      - alert: XpdArchiveWaits
        expr: xpd_postgres_archive_waiting_files > 10 unless on (cluster, instance) instance:xpd_maintenance:on
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than 10 WAL files are waiting to be archived on {{ $labels.instance }}. Run pgctl doctor."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdarchivewaits
      - alert: XpdDiskFillsUp
        expr: xpd_postgres_disk_free_bytes / xpd_postgres_disk_size_bytes < 0.1 unless on (cluster, instance) instance:xpd_maintenance:on
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.use }} disk on {{ $labels.instance }} has less than 10 % free space."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpddiskfillsup
      # This rule ignores a disk that is at least 40 % free, because fast growth is often temporary, as in an import or while WAL
      # grows to max_wal_size.
      - alert: XpdDiskFullSoon
        expr: |
          predict_linear(xpd_postgres_disk_free_bytes[1h], 4 * 3600) < 0
          and xpd_postgres_disk_free_bytes / xpd_postgres_disk_size_bytes < 0.4
          unless on (cluster, instance) instance:xpd_maintenance:on
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "At the current rate, the {{ $labels.use }} disk on {{ $labels.instance }} will be full within 4 hours."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpddiskfullsoon
      - alert: XpdWeakCommits
        expr: xpd_postgres_settings{state="weak"} > 0 unless on (cluster, instance) instance:xpd_maintenance:on
        labels: {severity: warning}
        annotations:
          summary: "Some commits on {{ $labels.instance }} do not wait for a standby, so a failover can lose them. Run pgctl doctor."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdweakcommits
      - alert: XpdSettings
        expr: xpd_postgres_settings{state=~"refused|overridden"} > 0 unless on (cluster, instance) instance:xpd_maintenance:on
        labels: {severity: warning}
        annotations:
          summary: "A PostgreSQL setting was rejected or reverted on {{ $labels.instance }}. Run pgctl doctor."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdsettings
      # This rule uses the findings XPD-D010 (lag in bytes) and XPD-D011 (lag in time), because they account for standbys that are
      # delayed on purpose. The time since the last replay is unsuitable, because it grows on an idle cluster.
      - alert: XpdStandbyBehind
        expr: max by (cluster, node) (xpd_finding{code=~"XPD-D010|XPD-D011"}) > 0 unless on (cluster, node) xpd_member_maintenance == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The standby {{ $labels.node }} has high replication lag. Run pgctl status."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdstandbybehind
      - alert: XpdStandbysSlow
        expr: |
          min by (cluster) (xpd_postgres_standby_lag_seconds{stage="flush"} unless on (cluster, node) xpd_member_maintenance == 1) > 0.05
          unless on (cluster) xpd_site_standby == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Commits wait more than 50 ms even for the fastest standby. Run pgctl top."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdstandbysslow
      - alert: XpdLockQueue
        expr: |
          max by (cluster, instance, datname) (pg_stat_activity_max_tx_duration{job="xpd", wait_event_type="Lock", wait_event!="advisory"}) > 10
          unless on (cluster, instance) instance:xpd_maintenance:on
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "Sessions are waiting for a lock in database {{ $labels.datname }} on {{ $labels.instance }}. Run pgctl doctor to find the blocking session."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdlockqueue
      - alert: XpdConnectionsRunOut
        expr: |
          sum by (cluster, instance) (pg_stat_database_numbackends{job="xpd"})
          > 0.9 * max by (cluster, instance) (pg_settings_max_connections - pg_settings_superuser_reserved_connections)
          unless on (cluster, instance) instance:xpd_maintenance:on
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "More than 90 % of PostgreSQL's connections are in use on {{ $labels.instance }}. Run pgctl top."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdconnectionsrunout
      - alert: XpdIdleTransaction
        expr: |
          max by (cluster, instance, datname, usename) (pg_stat_activity_max_tx_duration{job="xpd", state="idle in transaction"}) > 900
          unless on (cluster, instance) instance:xpd_maintenance:on
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "User {{ $labels.usename }} is idle in a transaction older than 15 minutes, in database {{ $labels.datname }} on {{ $labels.instance }}."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdidletransaction
      # Despite the suffix _seconds, these metrics are ages in transaction IDs and multixact IDs.
      - alert: XpdWraparound
        expr: |
          max by (cluster, datname) (
            (pg_database_wraparound_age_datfrozenxid_seconds{job="xpd"} > 1e9 or pg_database_wraparound_age_datminmxid_seconds{job="xpd"} > 1e9)
            unless on (cluster, instance) instance:xpd_maintenance:on
          )
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Database {{ $labels.datname }} is about halfway to transaction ID wraparound. Run pgctl tune checks."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdwraparound
      - alert: XpdFiguresMissing
        expr: |
          pg_exporter_last_scrape_error{job="xpd"} == 1 and on (cluster, instance) xpd_postgres_up == 1
          unless on (cluster, instance) instance:xpd_maintenance:on
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "xpd cannot collect some PostgreSQL metrics on {{ $labels.instance }}, so alerts that depend on them cannot fire."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdfiguresmissing

      # Requests.
      - alert: XpdCallersWait
        expr: |
          xpd_pool_waiting_callers > 0 unless on (cluster, instance) instance:xpd_maintenance:on
          unless on (cluster) xpd_planned_pause == 1
        for: 5s
        labels: {severity: warning}
        annotations:
          summary: "Requests on {{ $labels.instance }} are waiting for a primary or for a database connection. Run pgctl top."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdcallerswait
      - alert: XpdOverloaded
        expr: |
          rate(xpd_group_overloaded_total[1m]) > 0 unless on (cluster, instance) instance:xpd_maintenance:on
          unless on (cluster) max_over_time(xpd_planned_pause[2m]) == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is rejecting requests because too many requests are queued. Run pgctl top."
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
          summary: "More than 1 % of application requests fail with a 5xx status. Run pgctl why."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdrequestsfail
      - alert: XpdOldDefinitions
        expr: |
          (xpd_definitions_age_seconds > 10 or xpd_definitions_age_seconds < 0) unless on (cluster, instance) instance:xpd_maintenance:on
          unless on (cluster) xpd_planned_pause == 1
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot refresh its experiment definitions, and may be serving outdated definitions."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdolddefinitions

      # Experiments.
      - alert: XpdSplitBroken
        expr: min by (cluster, experiment) (xpd_experiment_split_p_value) < 0.001
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Experiment {{ $labels.experiment }} has a sample ratio mismatch (SRM). Run xpd report {{ $labels.experiment }}"
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdsplitbroken
      - alert: XpdRuleFails
        expr: sum by (cluster, experiment) (rate(xpd_rule_failures_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The targeting rule of {{ or $labels.experiment \"an experiment\" }} fails to evaluate, so the affected units are not enrolled."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdrulefails

      # Access.
      - alert: XpdWrongTokens
        expr: sum by (cluster) (rate(xpd_access_total{result=~"unknown|limited"}[5m]) unless on (cluster, instance) instance:xpd_maintenance:on) > 0.1
        labels: {severity: warning}
        annotations:
          summary: "The cluster is receiving repeated requests with unknown tokens."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdwrongtokens
      - alert: XpdTokenFile
        expr: xpd_access_tokens_stale > 0 unless on (cluster, instance) instance:xpd_maintenance:on
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot load its token file, and continues to use the last valid version."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdtokenfile
      - alert: XpdTokenExpires
        expr: xpd_access_token_expiry_timestamp_seconds - time() < 14 * 86400 unless on (cluster, instance) instance:xpd_maintenance:on
        labels: {severity: warning}
        annotations:
          summary: "An application's token expires within 14 days. Run xpd token list."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdtokenexpires
      - alert: XpdCertificateEnds
        expr: xpd_tls_certificate_expiry_timestamp_seconds - time() < 30 * 86400 unless on (cluster, instance) instance:xpd_maintenance:on
        labels: {severity: warning}
        annotations:
          summary: "The TLS certificate of {{ $labels.instance }} expires within 30 days. Run the playbook rotate-certificates.yml."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdcertificateends

  # The latency service level objective (SLO): 99.9 % of assignment requests complete within 10 ms. For a different objective,
  # change the "le" label (the latency limit) and 0.001 (the error budget). A standby site is exempt, because its requests cross
  # the link between the sites.
  - name: xpd-objective
    interval: 30s
    rules:
      - record: cluster:xpd_treatments:rate5m
        expr: |
          sum by (cluster) (
            rate(xpd_http_request_duration_seconds_count{route="/v1/treatments"}[5m])
            unless on (cluster, instance) max_over_time(xpd_site_standby[5m]) == 1
            unless on (cluster, instance) instance:xpd_maintenance:on
          )
      - record: cluster:xpd_treatments_in_time:rate5m
        expr: |
          sum by (cluster) (
            rate(xpd_http_request_duration_seconds_bucket{route="/v1/treatments", le="0.01"}[5m])
            unless on (cluster, instance) max_over_time(xpd_site_standby[5m]) == 1
            unless on (cluster, instance) instance:xpd_maintenance:on
          )
      # Multiwindow burn-rate alerts: the long window shows that the problem is significant, and the short window shows that it is
      # ongoing. Below one request per second, the ratio is too noisy to alert on.
      - alert: XpdLatencyBurnsFast
        expr: |
          1 - sum_over_time(cluster:xpd_treatments_in_time:rate5m[1h]) / sum_over_time(cluster:xpd_treatments:rate5m[1h]) > 14.4 * 0.001
          and 1 - cluster:xpd_treatments_in_time:rate5m / cluster:xpd_treatments:rate5m > 14.4 * 0.001
          and avg_over_time(cluster:xpd_treatments:rate5m[1h]) > 1
          unless on (cluster) max_over_time(xpd_planned_pause[5m]) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Too many assignment requests take over 10 ms. At this rate, a month's error budget lasts two days. Run pgctl top."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdlatencyburnsfast
      - alert: XpdLatencyBurns
        expr: |
          1 - sum_over_time(cluster:xpd_treatments_in_time:rate5m[6h]) / sum_over_time(cluster:xpd_treatments:rate5m[6h]) > 6 * 0.001
          and 1 - sum_over_time(cluster:xpd_treatments_in_time:rate5m[30m]) / sum_over_time(cluster:xpd_treatments:rate5m[30m]) > 6 * 0.001
          and avg_over_time(cluster:xpd_treatments:rate5m[6h]) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Too many assignment requests take over 10 ms. At this rate, a month's error budget lasts five days. Run pgctl top."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/operations/alerts.md#xpdlatencyburns
