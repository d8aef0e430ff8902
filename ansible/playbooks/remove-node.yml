---
# ansible-playbook remove-node.yml -e node=n3
# Removes a node from the cluster. Afterwards, delete the host from the inventory, and run deploy.yml to update the firewalls of the
# remaining hosts. With -e single_node=true, the remaining one or two nodes enter single-node mode.
- name: Check the arguments
  hosts: localhost
  connection: local
  gather_facts: false
  tasks:
    - name: Check that the node is in the inventory
      ansible.builtin.assert:
        that: node is defined and node in groups['xpd']
        fail_msg: Set node to the inventory host that you want to remove, for example -e node=n3
        quiet: true

    - name: Check that another node remains
      ansible.builtin.assert:
        that: groups['xpd'] | length > 1
        fail_msg: Cannot remove {{ node }}, because it is the only host of the inventory. To delete the cluster, run destroy.yml.
        quiet: true

    - name: Check that another node remains in the node's site
      ansible.builtin.assert:
        that: >-
          groups['xpd'] | map('extract', hostvars) | map(attribute='cluster_site', default='')
          | select('eq', hostvars[node].cluster_site | default('')) | list | length > 1
        fail_msg: >-
          Cannot remove {{ node }}, because it is the only host of its site. To remove the site, make the other site active, run
          pgctl site remove there, and run destroy.yml with --limit {{ node }}.
        quiet: true

- name: Find the reachable hosts
  ansible.builtin.import_playbook: reach.yml
  vars:
    only: "xpd:!{{ node | default('none') }}"

- name: Remove the node from the cluster
  hosts: xpd_present
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars:
    hosts_of_site: >-
      {{ ansible_play_hosts | zip(ansible_play_hosts | map('extract', hostvars) | map(attribute='cluster_site', default=''))
      | selectattr(1, 'eq', hostvars[node].cluster_site | default('')) | map('first') | list }}
  tasks:
    - name: Check that the node's site is reachable
      ansible.builtin.assert:
        that: hosts_of_site | length > 0
        fail_msg: Cannot reach any other host in the site of {{ node }}. If the whole site is lost, run pgctl site remove in the active site.
        quiet: true
      run_once: true

    - name: Remove the node
      ansible.builtin.include_role:
        name: xpd
        tasks_from: remove
      vars:
        xpd_leaver: "{{ hostvars[node].cluster_node | default(node.split('.')[0]) }}"
        xpd_successor: ""
      when: inventory_hostname == hosts_of_site | first

- name: Stop xpd on the removed host
  ansible.builtin.import_playbook: stop-removed.yml
  vars:
    removed: "{{ node | default('none') }}"
