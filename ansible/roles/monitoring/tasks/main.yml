---
- name: Install the node exporter
  ansible.builtin.apt:
    name: prometheus-node-exporter
    install_recommends: false
  when: monitoring_node_exporter | bool

- name: Authorize Prometheus to scrape xpd
  ansible.builtin.include_role:
    name: certificates
    tasks_from: metrics
  when: groups[monitoring_group] | default([]) | length > 0 and not ansible_check_mode
