---
argument_specs:
  main:
    short_description: Restricts access to the cluster's ports, without changing other ports or other firewall rules
    options:
      firewall_enabled:
        description: Whether to install the firewall rules. false removes the rules.
        type: bool
        default: true
      firewall_api:
        description: Addresses or networks of the applications and users that may reach the API.
        type: list
        elements: str
      firewall_postgres:
        description: Addresses or networks of the applications that may connect directly to PostgreSQL.
        type: list
        elements: str
        default: []
      firewall_health:
        description: >-
          Addresses or networks of the load balancers that may reach the health port. The hosts of firewall_monitoring_group are also
          allowed.
        type: list
        elements: str
        default: []
      firewall_monitoring_group:
        description: The inventory group that contains the Prometheus hosts.
        type: str
        default: monitoring
