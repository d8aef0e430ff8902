---
# Sorts the hosts into the groups xpd_present and xpd_absent, so that a dead one holds nobody up.
- name: Find the hosts
  hosts: "{{ only | default('xpd') }}"
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Find out who answers
      ansible.builtin.include_role:
        name: preflight
        tasks_from: reach
