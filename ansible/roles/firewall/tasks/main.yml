---
- name: Install or remove the firewall rules
  ansible.builtin.include_tasks: "{{ 'present' if firewall_enabled | bool else 'absent' }}.yml"
