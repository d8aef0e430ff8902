---
# Stops and disables xpd on the host that the variable "removed" names. The host may be unreachable, or reinstalled without xpd.
- name: Stop xpd on a removed host
  hosts: "{{ removed | default('none') }}"
  become: true
  gather_facts: false
  ignore_unreachable: true
  tasks:
    - name: Stop xpd
      ansible.builtin.systemd:
        name: xpd.service
        state: stopped
        enabled: false
      register: stopped
      failed_when: stopped is failed and 'Could not find' not in stopped.msg
