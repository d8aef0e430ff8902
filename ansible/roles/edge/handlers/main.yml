---
- name: Restart the edge
  ansible.builtin.systemd:
    name: xpd-edge.service
    state: restarted
  when: not ansible_check_mode
