---
# Three hosts in three zones. Each host's name is also its node name in the cluster. The name of a removed node cannot be reused.
xpd:
  vars:
    cluster_name: shop
    # xpd_package: bin/xpd_0.6+*_amd64.deb
    # xpd_settings: {shared_buffers: 8GB, work_mem: 64MB}
    # postgresql_extensions: [pg_cron, postgis]
  hosts:
    n1: {ansible_host: 10.0.0.1, cluster_tags: [zone=a]}
    n2: {ansible_host: 10.0.0.2, cluster_tags: [zone=b]}
    n3: {ansible_host: 10.0.0.3, cluster_tags: [zone=c]}

# Optional: a host on which to install Prometheus.
# monitoring:
#   hosts:
#     m1: {ansible_host: 10.0.0.9}

# Optional: application hosts on which edge.yml installs xpd edge.
# edge:
#   hosts:
#     web1: {ansible_host: 10.0.1.1}
