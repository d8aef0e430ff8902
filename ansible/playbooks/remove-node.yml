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

- name: Find the reachable hosts
  ansible.builtin.import_playbook: reach.yml
  vars:
    only: "xpd:!{{ node | default('none') }}"

- name: Remove the node from the cluster
  hosts: xpd_present
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Remove the node
      ansible.builtin.include_role:
        name: xpd
        tasks_from: remove
      vars:
        xpd_leaver: "{{ hostvars[node].cluster_node | default(node.split('.')[0]) }}"
        xpd_successor: ""
      run_once: true

- name: Stop xpd on the removed host
  ansible.builtin.import_playbook: stop-removed.yml
  vars:
    removed: "{{ node | default('none') }}"
