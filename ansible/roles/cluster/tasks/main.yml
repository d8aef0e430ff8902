---
- name: Validate the inventory
  ansible.builtin.assert:
    that: "{{ item.that }}"
    fail_msg: "{{ item.else }}"
    quiet: true
  run_once: true
  loop:
    - that: "{{ cluster_all_nodes | reject('match', '[A-Za-z][A-Za-z0-9_-]{0,30}$') | list | length == 0 }}"
      else: >-
        A node name must be a letter followed by up to 30 letters, digits, hyphens or underscores. The names are:
        {{ cluster_all_nodes | join(' ') }}. Set cluster_node.
    - that: "{{ cluster_all_nodes | map('lower') | unique | length == groups['xpd'] | length }}"
      else: "Two hosts have the same node name: {{ cluster_all_members }}. Set cluster_node."
    - that: "{{ cluster_all_addresses | split | unique | length == groups['xpd'] | length }}"
      else: "Two hosts have the same address: {{ cluster_all_addresses }}. Set cluster_address."
    - that: >-
        {{ not cluster_has_two_sites
        or cluster_host_sites | unique(case_sensitive=true) | length == 2
        and cluster_host_sites | reject('match', '[A-Za-z][A-Za-z0-9_-]{0,30}$') | list | length == 0 }}
      else: >-
        Set cluster_site to one of two names on every host. A site name has the same format as a node name. The names are:
        {{ cluster_host_sites | unique(case_sensitive=true) | to_json }}.
  loop_control:
    label: "{{ item.else | truncate(40) }}"
