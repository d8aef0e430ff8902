---
# Sets up Prometheus on the hosts of the inventory group monitoring. deploy.yml includes this playbook.
- name: Set up Prometheus
  hosts: monitoring
  become: true
  gather_facts: false
  tasks:
    - name: Set up Prometheus
      ansible.builtin.include_role:
        name: monitoring
        tasks_from: prometheus
