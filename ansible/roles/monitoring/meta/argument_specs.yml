---
argument_specs:
  main:
    short_description: Installs the node exporter for host metrics, and creates a token for Prometheus
    options:
      monitoring_node_exporter:
        description: Whether to install the Prometheus node exporter.
        type: bool
        default: true
      monitoring_group:
        description: The inventory group that contains the Prometheus hosts.
        type: str
        default: monitoring
  prometheus:
    short_description: Installs a Prometheus server that monitors the cluster, with alert rules
    options:
      monitoring_secured:
        description: >-
          If true, Prometheus scrapes the API port with a token. If false, Prometheus scrapes the unauthenticated health port, which has no
          metrics about databases or experiments.
        type: bool
        default: true
  trust:
    short_description: Copies the Prometheus token and the cluster's ca.crt to the Prometheus host
    options: {}
