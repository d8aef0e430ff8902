---
# Computed only from the inventory, so that hosts that are down are included.
cluster_members: >-
  {% for host in groups['xpd'] %}{% set v = hostvars[host] %}{% set at = v.cluster_address | default(v.ansible_host | default(host)) %}
  {{- ',' if not loop.first }}{{ v.cluster_node | default(host.split('.')[0]) }}={{ '[%s]' % at if ':' in at else at
  }}:{{ cluster_http_port }}:{{ cluster_raft_port }}:{{ cluster_postgres_port
  }}{% for tag in v.cluster_tags | default([]) %}/{{ tag }}{% endfor %}{% endfor %}

cluster_addresses: >-
  {% for host in groups['xpd'] %}{% set v = hostvars[host] %}
  {{- ' ' if not loop.first }}{{ v.cluster_address | default(v.ansible_host | default(host)) }}{% endfor %}

cluster_entry: "{{ cluster_members | split(',') | select('match', cluster_node ~ '=') | first }}"
cluster_is_witness: "{{ 'witness' in cluster_tags }}"

# The environment for pgctl on a cluster host. pgctl tries the local node first, and then the other nodes.
cluster_pgctl:
  PGCTL_SERVER: "{{ ([cluster_address] + cluster_addresses | split) | unique | map('regex_replace', '^(.*:.*)$', '[\\1]') | map('regex_replace', '$',
    ':%s' % cluster_http_port) | join(',') }}"
  PGCTL_CA: /etc/xpd/tls/ca.crt
  PGCTL_TOKEN_FILE: /etc/xpd/operator.token
  PGCTL_OPERATOR: "{{ lookup('ansible.builtin.env', 'USER') | default('ansible', true) }}"

cluster_nodes: "{{ cluster_members | split(',') | map('regex_replace', '=.*', '') | list }}"
cluster_containers: [docker, podman, container, lxc, systemd-nspawn]

# A shell condition that is true if the node is initialized: the host has, or may have, data of a cluster's database.
cluster_has_begun: >-
  grep -qs '"cluster":' /var/lib/xpd/identity.json || [ -n "$(ls -A /var/lib/xpd/pg/data 2> /dev/null)" ]
  || grep -Eqs '^(adopt|pg[-_]data):' /etc/xpd/xpd.yaml
