---
# Cluster-wide tasks, which run once, on any node of the active site. They also work while a host is down.
- name: Wait for the cluster
  ansible.builtin.include_tasks: writable.yml

- name: Read the current PostgreSQL settings
  ansible.builtin.command: pgctl --json settings
  environment: "{{ xpd_pgctl }}"
  register: xpd_now
  changed_when: false
  check_mode: false
  when: xpd_settings | length > 0

- name: Change PostgreSQL's settings
  ansible.builtin.command:
    argv: "{{ ['pgctl', '--json', 'settings', 'set', '--yes', '--reason', 'Ansible'] + xpd_differ }}"
  environment: "{{ xpd_pgctl }}"
  register: xpd_set
  # A setting whose command contains a credential always appears to differ, because pgctl hides the credential. The version of the
  # settings shows whether anything really changed.
  changed_when: xpd_set.rc != 0 or (xpd_set.stdout | from_json).version != (xpd_now.stdout | from_json).version
  vars:
    xpd_wanted: "{{ xpd_settings | dictsort | map('join', '=') | list }}"
    xpd_have: "{{ (xpd_now.stdout | from_json).postgres | dictsort | map('join', '=') | list }}"
    xpd_differ: "{{ xpd_wanted | difference(xpd_have) }}"
  when: xpd_settings | length > 0 and xpd_differ | length > 0
