---
cluster_name: xpd

# Allows a new cluster of one host, which has no redundancy.
cluster_single_node: false

# Settings per host.
cluster_node: "{{ inventory_hostname_short }}"
cluster_address: "{{ ansible_host | default(inventory_hostname) }}"
cluster_tags: []
cluster_site: ""

cluster_http_port: 8300
cluster_raft_port: 8400
cluster_postgres_port: 5433

# The networks that may use the primary, standby and pooled endpoints. An empty list disables the endpoints.
cluster_endpoint_networks: []
cluster_endpoint_port: 6433

# The directory on the control node that holds the CA's private key, the cluster secret, the tokens and the certificates.
cluster_folder: "{{ inventory_dir }}/{{ cluster_name }}.private"
