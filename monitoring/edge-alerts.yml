---
# Prometheus alert rules for xpd edge. The scrape job must be named xpd-edge. docs/sdks/edge.md has the runbook.
groups:
  - name: xpd-edge
    rules:
      - alert: XpdEdgeDown
        expr: up{job="xpd-edge"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot scrape the edge {{ $labels.instance }}. Its application may be using default values."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/sdks/edge.md#troubleshooting
      - alert: XpdEdgeOffline
        expr: xpd_edge_online == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The edge {{ $labels.instance }} is offline. It enrolls no new units and does not receive the kill switch."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/sdks/edge.md#troubleshooting
      - alert: XpdEdgeSpoolFillsUp
        expr: xpd_edge_spool_bytes > 0.5 * xpd_edge_spool_limit_bytes
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The spool of the edge {{ $labels.instance }} is more than half full."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/sdks/edge.md#troubleshooting
      - alert: XpdEdgeRefusesEvents
        expr: xpd_edge_spool_failing == 1 or increase(xpd_edge_spool_refused_total[5m]) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The edge {{ $labels.instance }} refuses events, because its spool is full or cannot be written."
          runbook_url: https://github.com/xpd-platform/xpd/blob/main/docs/sdks/edge.md#troubleshooting
