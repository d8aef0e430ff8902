---
- name: Check what the inventory says
  ansible.builtin.assert:
    that: "{{ item.that }}"
    fail_msg: "{{ item.else }}"
    quiet: true
  run_once: true
  loop:
    - that: "{{ cluster_nodes | reject('match', '[A-Za-z][A-Za-z0-9_-]{0,30}$') | list | length == 0 }}"
      else: "A node's name is a letter and up to 30 letters, digits, hyphens or underscores: {{ cluster_nodes | join(' ') }}. Set cluster_node."
    - that: "{{ cluster_nodes | map('lower') | unique | length == groups['xpd'] | length }}"
      else: "Two hosts have one name in the cluster: {{ cluster_members }}. Set cluster_node."
    - that: "{{ cluster_addresses | split | unique | length == groups['xpd'] | length }}"
      else: "Two hosts have one address: {{ cluster_addresses }}. Set cluster_address."
  loop_control:
    label: "{{ item.else | truncate(40) }}"
