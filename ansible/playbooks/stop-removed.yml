---
# A host that is gone, or was made anew, needs no stopping.
- name: Stop xpd on a host that left the cluster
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
