---
edge_package: "{{ playbook_dir }}/../../bin/xpd-edge_*.deb"
edge_flags: {}

# By default, the edge uses the cluster that deploy.yml has created from the same inventory.
edge_servers: "{{ edge_cluster_nodes | split }}"
edge_ca_file: "{{ edge_cluster_folder }}/tls/ca.crt"
edge_token_file: "{{ edge_cluster_folder }}/edge.token"
