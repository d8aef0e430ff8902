---
# ansible-playbook replace-node.yml -e old=n3 -e new=n5
# Both are in the inventory. The old host may be dead.
- name: Check what was asked for
  hosts: localhost
  connection: local
  gather_facts: false
  tasks:
    - name: Check the names
      ansible.builtin.assert:
        that: (old | default('')) in groups['xpd'] and (new | default('')) in groups['xpd'] and old != new
        fail_msg: "Say which hosts of the inventory: -e old=n3 -e new=n5"
        quiet: true

- name: Prepare the hosts
  ansible.builtin.import_playbook: hosts.yml
  vars:
    only: "xpd:!{{ old | default('none') }}"
    preflight_even: true # the inventory has one host more than the cluster will

- name: Replace the node
  hosts: "{{ new | default('none') }}"
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Replace it
      ansible.builtin.include_role:
        name: xpd
        tasks_from: remove
      vars:
        xpd_leaver: "{{ hostvars[old].cluster_node | default(old.split('.')[0]) }}"
        xpd_successor: "{{ cluster_entry }}"

- name: Stop what is left on the old host
  ansible.builtin.import_playbook: stop-removed.yml
  vars:
    removed: "{{ old | default('none') }}"
