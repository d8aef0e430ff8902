---
- name: Check that a single node is intended
  ansible.builtin.assert:
    that: cluster_hosts | length > 1 or cluster_single_node | bool or preflight_there.stat.exists
    fail_msg: >-
      {{ 'The site ' ~ cluster_site if cluster_site else 'The inventory' }} has one host, which gives no redundancy and no failover.
      Add two hosts, or set cluster_single_node to true.
    quiet: true

- name: Read the cluster status, if the inventory has one or two hosts
  ansible.builtin.shell: systemctl is-active --quiet xpd.service && pgctl --json status # noqa: command-instead-of-module
  environment: "{{ cluster_pgctl }}"
  register: preflight_status
  changed_when: false
  failed_when: false
  check_mode: false
  when: cluster_hosts | length < 3 and not preflight_even | bool

- name: Compare the inventory with the cluster
  when: cluster_is_first_of_site
  vars:
    # A node that has not joined yet reports epoch 0.
    preflight_statuses: >-
      {{ ansible_play_hosts | select('in', cluster_hosts) | map('extract', hostvars, 'preflight_status') | map(attribute='stdout', default='')
      | select('search', '"epoch": [1-9]') | map('from_json') | list }}
    preflight_unlisted: "{{ preflight_statuses | map(attribute='members') | flatten | map(attribute='id') | difference(cluster_nodes) | sort }}"
  block:
    # The firewall admits only the hosts of the inventory, so it would cut off members that the primary still depends on.
    - name: Check that no member was deleted from the inventory
      ansible.builtin.assert:
        that: preflight_unlisted | length == 0
        fail_msg: >-
          The cluster has members that are not in the inventory{{ ' of site ' ~ cluster_site if cluster_site else '' }}:
          {{ preflight_unlisted | join(', ') }}. Put them back, and run
          remove-node.yml with -e single_node=true for each of them before you delete them from the inventory.
        quiet: true

    # In single-node mode, only the primary votes.
    - name: Check the number of voters
      ansible.builtin.assert:
        that: preflight_even | bool or cluster_hosts | length is odd or preflight_statuses | selectattr('single_node', 'defined') | list | length > 0
        fail_msg: >-
          The cluster has an even number of voters: {{ cluster_hosts | length }} voters tolerate no more failures than
          {{ cluster_hosts | length - 1 }}. Add a node, which can be a small host with cluster_tags [witness], or set preflight_even to true.
          {{ 'Two hosts are also accepted if they belong to a running cluster in single-node mode.' if cluster_hosts | length == 2 else '' }}
        quiet: true
