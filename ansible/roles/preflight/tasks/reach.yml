---
- name: Log in
  ansible.builtin.raw: "[ ! -d /etc/xpd ] || echo deployed"
  become: false
  register: preflight_login
  changed_when: false
  failed_when: false
  check_mode: false
  ignore_unreachable: true
  any_errors_fatal: false

- name: Check the host's key
  ansible.builtin.assert:
    that: "'Host key verification failed' not in preflight_login.msg | default('')"
    fail_msg: >-
      ssh does not know the key of {{ preflight_at }}, or knows another one. If the host was made anew: ssh-keygen -R {{ preflight_at }}.
      Then log in once by hand.
    quiet: true
  vars:
    preflight_at: "{{ ansible_host | default(inventory_hostname) }}"

# One that has no certificate yet, or whose cluster is nowhere, may just have been made.
- name: Tell a dead host from one that is starting
  ansible.builtin.group_by:
    key: "{{ 'xpd_absent' if preflight_login.unreachable | default(false) and preflight_known and preflight_others else 'xpd_present' }}"
  changed_when: false
  vars:
    preflight_known: "{{ (cluster_folder ~ '/tls/' ~ cluster_node) is directory }}"
    preflight_others: >-
      {{ ansible_play_hosts | map('extract', hostvars, 'preflight_login') | map(attribute='stdout', default='')
      | select('search', 'deployed') | list | length > 0 }}

- name: Say who does not answer
  ansible.builtin.debug:
    msg: "{{ 'Going on without it' if 'xpd_absent' in group_names else 'Trying for three minutes more' }}. {{ preflight_login.msg }}"
  when: preflight_login.unreachable | default(false)
