---
# The inventory sets the cluster variables for the group xpd. The Prometheus hosts are not in that group, so they read the variables
# from the group's first host.
monitoring_node: "{{ hostvars[groups['xpd'] | first] }}"
monitoring_cluster: "{{ monitoring_node.cluster_name | default(cluster_name) }}"
monitoring_folder: "{{ monitoring_node.cluster_folder | default(monitoring_node.inventory_dir ~ '/' ~ monitoring_cluster ~ '.private') }}"

monitoring_token: "{{ monitoring_folder }}/prometheus-metrics.token"
monitoring_with_token: "{{ monitoring_secured | bool and monitoring_token is file }}"
monitoring_port: >-
  {{ monitoring_node.cluster_http_port | default(cluster_http_port) if monitoring_with_token | bool
  else monitoring_node.xpd_health_port | default(xpd_health_port | default(8301)) }}
