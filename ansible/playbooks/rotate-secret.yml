---
# Replaces the cluster secret. Nodes with different secrets cannot communicate, so xpd is stopped on all hosts during the change.
# Requests wait or fail for a few seconds. PostgreSQL keeps running.
- name: Rotate the cluster secret
  hosts: xpd
  become: true
  gather_facts: false
  any_errors_fatal: true
  roles:
    - cluster
  tasks:
    - name: Wait until the cluster is healthy, unless an interrupted run may have left xpd stopped
      ansible.builtin.include_role:
        name: xpd
        tasks_from: well
      when: (cluster_folder ~ '/secret.new') is not file

    - name: Replace the cluster secret
      ansible.builtin.include_role:
        name: certificates
        tasks_from: secret

    - name: Wait until the cluster is healthy again
      ansible.builtin.include_role:
        name: xpd
        tasks_from: well
