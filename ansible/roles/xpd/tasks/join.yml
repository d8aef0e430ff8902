---
- name: Find the cluster
  ansible.builtin.include_tasks: entrance.yml

- name: List the cluster members
  ansible.builtin.command: pgctl --json status
  environment: "{{ xpd_pgctl }}"
  register: xpd_status
  changed_when: false
  failed_when: xpd_status.rc > 2
  check_mode: false

- name: Add the node to the cluster
  ansible.builtin.command:
    argv: [pgctl, node, add, "{{ cluster_entry }}", --reason, Ansible]
  environment: "{{ xpd_pgctl }}"
  changed_when: true
  when: cluster_node not in (xpd_status.stdout | from_json).members | map(attribute='id')
