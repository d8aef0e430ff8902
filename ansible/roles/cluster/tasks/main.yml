---
- name: Validate the inventory
  ansible.builtin.assert:
    that: "{{ item.that }}"
    fail_msg: "{{ item.else }}"
    quiet: true
  run_once: true
  loop:
    - that: "{{ cluster_nodes | reject('match', '[A-Za-z][A-Za-z0-9_-]{0,30}$') | list | length == 0 }}"
      else: >-
        A node name must be a letter followed by up to 30 letters, digits, hyphens or underscores. The names are:
        {{ cluster_nodes | join(' ') }}. Set cluster_node.
    - that: "{{ cluster_nodes | map('lower') | unique | length == groups['xpd'] | length }}"
      else: "Two hosts have the same node name: {{ cluster_members }}. Set cluster_node."
    - that: "{{ cluster_addresses | split | unique | length == groups['xpd'] | length }}"
      else: "Two hosts have the same address: {{ cluster_addresses }}. Set cluster_address."
  loop_control:
    label: "{{ item.else | truncate(40) }}"
