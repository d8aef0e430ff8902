---
# These tasks must not run on the node that is being removed, because that node may be dead.
- name: Find the cluster
  ansible.builtin.include_tasks: entrance.yml

- name: List the cluster members
  ansible.builtin.command: pgctl --json status
  environment: "{{ xpd_pgctl }}"
  register: xpd_status
  changed_when: false
  failed_when: xpd_status.rc > 2

- name: Switch over if the node to remove is the primary
  ansible.builtin.command: pgctl switchover --yes --reason Ansible
  environment: "{{ xpd_pgctl }}"
  changed_when: true
  when: (xpd_status.stdout | from_json).primary | default('') == xpd_leaver

- name: Replace the node
  ansible.builtin.command:
    argv: [pgctl, node, replace, "{{ xpd_leaver }}", "{{ xpd_successor }}", --yes, --reason, Ansible]
  environment: "{{ xpd_pgctl }}"
  changed_when: true
  when: xpd_successor != '' and xpd_leaver in (xpd_status.stdout | from_json).members | map(attribute='id')

- name: Remove the node
  ansible.builtin.command:
    argv: "{{ ['pgctl', 'node', 'remove', xpd_leaver, '--yes', '--reason', 'Ansible'] + (['--single-node'] if single_node | default(false) | bool else []) }}"
  environment: "{{ xpd_pgctl }}"
  changed_when: true
  when: xpd_successor == '' and xpd_leaver in (xpd_status.stdout | from_json).members | map(attribute='id')
