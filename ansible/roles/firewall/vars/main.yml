---
firewall_monitoring: >-
  {% for host in groups[firewall_monitoring_group] | default([]) %}{% set v = hostvars[host] %}
  {{- ' ' if not loop.first }}{{ v.cluster_address | default(v.ansible_host | default(host)) }}{% endfor %}

# The sources that may reach each port. All other traffic to these ports is dropped.
firewall_rules:
  - {ports: "{{ [cluster_http_port, cluster_raft_port, cluster_postgres_port] }}", from: "{{ cluster_addresses | split }}"}
  - {ports: "{{ [cluster_http_port, cluster_postgres_port] }}", from: "{{ cluster_peer_addresses | default([]) }}"}
  - {ports: "{{ [cluster_http_port] }}", from: "{{ firewall_api + firewall_monitoring | split }}"}
  - {ports: "{{ [cluster_postgres_port] }}", from: "{{ firewall_postgres }}"}
  - {ports: "{{ [xpd_health_port | default(8301), 9100] }}", from: "{{ firewall_health + firewall_monitoring | split }}"}
  - ports: "{{ range(cluster_endpoint_port | int, cluster_endpoint_port | int + 3) | list if cluster_endpoint_networks else [] }}"
    from: "{{ cluster_endpoint_networks }}"

# The sources that are host names, not IP addresses or networks.
firewall_names: "{{ firewall_rules | map(attribute='from') | flatten | reject('search', '^[0-9./-]+$|:') | unique | list }}"
