---
# Computed only from the inventory, so that hosts that are down are included.
cluster_all_members: >-
  {% for host in groups['xpd'] %}{% set v = hostvars[host] %}{% set at = v.cluster_address | default(v.ansible_host | default(host)) %}
  {{- ',' if not loop.first }}{{ v.cluster_node | default(host.split('.')[0]) }}={{ '[%s]' % at if ':' in at else at
  }}:{{ cluster_http_port }}:{{ cluster_raft_port }}:{{ cluster_postgres_port
  }}{% for tag in v.cluster_tags | default([]) %}/{{ tag }}{% endfor %}{% endfor %}

cluster_all_addresses: >-
  {% for host in groups['xpd'] %}{% set v = hostvars[host] %}
  {{- ' ' if not loop.first }}{{ v.cluster_address | default(v.ansible_host | default(host)) }}{% endfor %}

# The site of each host, in the order of the two lists above.
cluster_host_sites: "{{ groups['xpd'] | map('extract', hostvars) | map(attribute='cluster_site', default='') | list }}"
cluster_has_two_sites: "{{ cluster_host_sites | unique(case_sensitive=true) | length > 1 }}"

# Each site has its own members and its own Raft group, so the following variables cover only the site of the current host.
cluster_hosts: "{{ groups['xpd'] | zip(cluster_host_sites) | selectattr(1, 'eq', cluster_site) | map('first') | list }}"
cluster_members: "{{ cluster_all_members | split(',') | zip(cluster_host_sites) | selectattr(1, 'eq', cluster_site) | map('first') | join(',') }}"
cluster_addresses: "{{ cluster_all_addresses | split | zip(cluster_host_sites) | selectattr(1, 'eq', cluster_site) | map('first') | join(' ') }}"

# A condition that makes a task run once in each site.
cluster_is_first_of_site: "{{ inventory_hostname == ansible_play_hosts | select('in', cluster_hosts) | first }}"

# The other site, if any.
cluster_peer_members: "{{ cluster_all_members | split(',') | reject('in', cluster_members | split(',')) | list }}"
cluster_peer_addresses: "{{ cluster_all_addresses | split | reject('in', cluster_addresses | split) | list }}"

# The file with the site's initial members. A site that was created as a standby site has its own file, whichever role it has now.
cluster_standby_founders_file: "{{ cluster_folder }}/founders.{{ cluster_site }}"
cluster_founders_file: "{{ cluster_standby_founders_file if cluster_standby_founders_file is file else cluster_folder ~ '/founders' }}"

cluster_entry: "{{ cluster_all_members | split(',') | select('match', cluster_node ~ '=') | first }}"
cluster_is_witness: "{{ 'witness' in cluster_tags }}"

# The environment for pgctl on a cluster host. pgctl tries the local node first, and then the other nodes.
cluster_pgctl:
  PGCTL_SERVER: "{{ ([cluster_address] + cluster_addresses | split) | unique | map('regex_replace', '^(.*:.*)$', '[\\1]') | map('regex_replace', '$',
    ':%s' % cluster_http_port) | join(',') }}"
  PGCTL_CA: /etc/xpd/tls/ca.crt
  PGCTL_TOKEN_FILE: /etc/xpd/operator.token
  PGCTL_OPERATOR: "{{ lookup('ansible.builtin.env', 'USER') | default('ansible', true) }}"

cluster_nodes: "{{ cluster_members | split(',') | map('regex_replace', '=.*', '') | list }}"
cluster_all_nodes: "{{ cluster_all_members | split(',') | map('regex_replace', '=.*', '') | list }}"
cluster_containers: [docker, podman, container, lxc, systemd-nspawn]

# A shell condition that is true if the node is initialized: the host has, or may have, data of a cluster's database.
cluster_has_begun: >-
  grep -qs '"cluster":' /var/lib/xpd/identity.json || [ -n "$(ls -A /var/lib/xpd/pg/data 2> /dev/null)" ]
  || grep -Eqs '^(adopt|pg[-_]data):' /etc/xpd/xpd.yaml
