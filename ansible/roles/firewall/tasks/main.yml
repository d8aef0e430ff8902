---
- name: Set the rules up, or take them away
  ansible.builtin.include_tasks: "{{ 'present' if firewall_enabled | bool else 'absent' }}.yml"
