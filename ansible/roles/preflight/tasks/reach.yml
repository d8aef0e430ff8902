---
- name: Try to log in
  ansible.builtin.raw: "[ ! -d /etc/xpd ] || echo deployed"
  become: false
  register: preflight_login
  changed_when: false
  failed_when: false
  check_mode: false
  ignore_unreachable: true
  any_errors_fatal: false

- name: Check the SSH host key
  ansible.builtin.assert:
    that: "'Host key verification failed' not in preflight_login.msg | default('')"
    fail_msg: >-
      The SSH host key of {{ preflight_at }} is unknown or has changed. If the host was reinstalled, run ssh-keygen -R {{ preflight_at }}.
      Then log in once manually.
    quiet: true
  vars:
    preflight_at: "{{ ansible_host | default(inventory_hostname) }}"

# An unreachable host is treated as dead (xpd_absent) only if it already has a certificate and xpd is deployed on another host.
# Otherwise, the host may be new and still booting.
- name: Distinguish dead hosts from hosts that are still booting
  ansible.builtin.group_by:
    key: "{{ 'xpd_absent' if preflight_login.unreachable | default(false) and preflight_known and preflight_others else 'xpd_present' }}"
  changed_when: false
  vars:
    preflight_known: "{{ (cluster_folder ~ '/tls/' ~ cluster_node) is directory }}"
    preflight_others: >-
      {{ ansible_play_hosts | map('extract', hostvars, 'preflight_login') | map(attribute='stdout', default='')
      | select('search', 'deployed') | list | length > 0 }}

- name: Report unreachable hosts
  ansible.builtin.debug:
    msg: "{{ 'Skipping this unreachable host' if 'xpd_absent' in group_names else 'Retrying for three minutes' }}. {{ preflight_login.msg }}"
  when: preflight_login.unreachable | default(false)
