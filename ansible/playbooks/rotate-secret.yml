---
# Nodes with different secrets do not hear each other, so every xpd is stopped for the
# moment of the change: requests wait or fail for some seconds, while PostgreSQL runs on.
- name: Replace the secret
  hosts: xpd
  become: true
  gather_facts: false
  any_errors_fatal: true
  roles:
    - cluster
  tasks:
    - name: Wait until the cluster is well, unless an earlier run has left it stopped
      ansible.builtin.include_role:
        name: xpd
        tasks_from: well
      when: (cluster_folder ~ '/secret.new') is not file

    - name: Replace it
      ansible.builtin.include_role:
        name: certificates
        tasks_from: secret

    - name: Wait until the cluster is well again
      ansible.builtin.include_role:
        name: xpd
        tasks_from: well
