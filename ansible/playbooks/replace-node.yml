---
# ansible-playbook replace-node.yml -e old=n3 -e new=n5
# Replaces a node with a new node. Both hosts must be in the inventory. The old host may be dead.
- name: Check the arguments
  hosts: localhost
  connection: local
  gather_facts: false
  tasks:
    - name: Check that both nodes are in the inventory
      ansible.builtin.assert:
        that: (old | default('')) in groups['xpd'] and (new | default('')) in groups['xpd'] and old != new
        fail_msg: Set old and new to two different hosts of the inventory, for example -e old=n3 -e new=n5
        quiet: true

    - name: Check that both nodes are in the same site
      ansible.builtin.assert:
        that: hostvars[old].cluster_site | default('') == hostvars[new].cluster_site | default('')
        fail_msg: Cannot replace {{ old }} with a node of another site. Give {{ new }} the same cluster_site as {{ old }}.
        quiet: true

    - name: Check that the old node is not a single node
      ansible.builtin.assert:
        that: >-
          groups['xpd'] | map('extract', hostvars) | map(attribute='cluster_site', default='')
          | select('eq', hostvars[old].cluster_site | default('')) | list | length > 2
        fail_msg: >-
          Cannot replace {{ old }}, because no other node has the data. If {{ old }} is running, run deploy.yml to add {{ new }}, and then
          remove-node.yml -e node={{ old }}. If {{ old }} is lost, delete it from the inventory and run restore.yml.
          {{ 'If another site has the data, do not restore: see "Standby site" in ansible/README.md.' if 'cluster_site' in hostvars[old] else '' }}
        quiet: true

- name: Prepare the hosts
  ansible.builtin.import_playbook: hosts.yml
  vars:
    only: "xpd:!{{ old | default('none') }}"
    preflight_even: true # the inventory temporarily has one host more than the cluster will have

- name: Replace the node
  hosts: "{{ new | default('none') }}"
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Replace the old node with the new node
      ansible.builtin.include_role:
        name: xpd
        tasks_from: remove
      vars:
        xpd_leaver: "{{ hostvars[old].cluster_node | default(old.split('.')[0]) }}"
        xpd_successor: "{{ cluster_entry }}"

- name: Stop xpd on the old host
  ansible.builtin.import_playbook: stop-removed.yml
  vars:
    removed: "{{ old | default('none') }}"
