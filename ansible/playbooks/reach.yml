---
# Sorts the hosts into the groups xpd_present (reachable) and xpd_absent (unreachable), so that a dead host does not block later
# plays. The variable "only" is an optional host pattern that limits which hosts are sorted.
- name: Find the reachable hosts
  hosts: "{{ only | default('xpd') }}"
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Check which hosts are reachable
      ansible.builtin.include_role:
        name: preflight
        tasks_from: reach
