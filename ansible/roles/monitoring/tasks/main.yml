---
- name: Install the node exporter
  ansible.builtin.apt:
    name: prometheus-node-exporter
    install_recommends: false
  when: monitoring_node_exporter | bool
