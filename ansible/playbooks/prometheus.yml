---
# The part of deploy.yml for the hosts of the group monitoring.
- name: Set up Prometheus
  hosts: monitoring
  become: true
  gather_facts: false
  tasks:
    - name: Set up Prometheus
      ansible.builtin.include_role:
        name: monitoring
        tasks_from: prometheus
