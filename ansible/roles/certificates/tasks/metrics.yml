---
# An older xpd that does not support the token role metrics rejects a token file with that role, and does not start with such a
# file.
- name: Check whether xpd supports the token role metrics
  ansible.builtin.command: xpd token new --help
  register: certificates_help
  changed_when: false

- name: Create a token for Prometheus
  ansible.builtin.shell: >-
    umask 077 && "$PROGRAM" token new prometheus-metrics --roles metrics --file tokens > unfinished && mv unfinished prometheus-metrics.token
  args:
    chdir: "{{ cluster_folder }}"
    creates: prometheus-metrics.token
  environment:
    PROGRAM: "{{ certificates_program }}"
  delegate_to: localhost
  become: false
  run_once: true
  when:
    - "'xpd_absent' not in groups"
    - ansible_play_hosts | map('extract', hostvars) | map(attribute='certificates_help.stdout') | reject('search', 'metrics') | list | length == 0

- name: Copy the token hashes
  ansible.builtin.copy:
    src: "{{ cluster_folder }}/tokens"
    dest: /etc/xpd/tokens
    owner: postgres
    group: postgres
    mode: "0600"
  diff: false
  no_log: true
