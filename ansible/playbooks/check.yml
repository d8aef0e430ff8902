---
# Runs the preflight checks on the hosts, and shows pgctl status and pgctl doctor. Changes nothing.
- name: Find the reachable hosts
  ansible.builtin.import_playbook: reach.yml

- name: Check the hosts
  hosts: xpd_present
  become: true
  gather_facts: false
  roles:
    - preflight

- name: Check the cluster
  hosts: xpd_present
  become: true
  gather_facts: false
  tasks:
    - name: Show the cluster's status and findings
      ansible.builtin.include_role:
        name: xpd
        tasks_from: report

    - name: Report unreachable hosts
      ansible.builtin.fail:
        msg: >-
          Cannot reach {{ groups['xpd_absent'] | join(', ') }}; the other hosts were checked. Run this playbook again when all hosts are
          reachable, or run replace-node.yml for a host that is permanently lost.
      run_once: true
      when: "'xpd_absent' in groups"
