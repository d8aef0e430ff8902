---
# The cluster's variables are usually set only for the group xpd, so they are read from a node. The defaults are those of the role cluster.
edge_node: "{{ hostvars[groups['xpd'] | first] }}"
edge_cluster_folder: "{{ edge_node.cluster_folder | default(inventory_dir ~ '/' ~ edge_node.cluster_name | default('xpd') ~ '.private') }}"
edge_cluster_nodes: >-
  {% for host in groups['xpd'] %}{% set v = hostvars[host] %}{% set at = v.cluster_address | default(v.ansible_host | default(host)) %}
  {{- ' ' if not loop.first }}{{ '[%s]' % at if ':' in at else at }}:{{ v.cluster_http_port | default(8300) }}{% endfor %}

edge_etc: {path: /etc/xpd-edge, owner: xpd-edge, group: xpd-edge}
edge_config: >-
  {{ {'server': edge_servers, 'ca': edge_etc.path ~ '/ca.crt', 'token-file': edge_etc.path ~ '/edge.token', 'dir': '/var/lib/xpd-edge'}
  | combine(edge_flags) }}
