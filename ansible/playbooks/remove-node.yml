---
# ansible-playbook remove-node.yml -e node=n3
# Then take the host out of the inventory, and run deploy.yml for the firewalls of the others.
- name: Check what was asked for
  hosts: localhost
  connection: local
  gather_facts: false
  tasks:
    - name: Check the names
      ansible.builtin.assert:
        that: node is defined and node in groups['xpd']
        fail_msg: "Say which host of the inventory: -e node=n3"
        quiet: true

- name: Find the hosts
  ansible.builtin.import_playbook: reach.yml
  vars:
    only: "xpd:!{{ node | default('none') }}"

- name: Take the node out of the cluster
  hosts: xpd_present
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Take it out
      ansible.builtin.include_role:
        name: xpd
        tasks_from: remove
      vars:
        xpd_leaver: "{{ hostvars[node].cluster_node | default(node.split('.')[0]) }}"
        xpd_successor: ""
      run_once: true

- name: Stop what is left on the host
  ansible.builtin.import_playbook: stop-removed.yml
  vars:
    removed: "{{ node | default('none') }}"
