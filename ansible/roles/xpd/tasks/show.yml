---
- name: Read the cluster status
  ansible.builtin.command: pgctl status
  environment: "{{ cluster_pgctl }}"
  register: xpd_shown
  changed_when: false
  failed_when: xpd_shown.rc > 1
  when: cluster_is_first_of_site and not ansible_check_mode

- name: Show the cluster status
  ansible.builtin.debug:
    msg: "{{ xpd_shown.stdout_lines | default([]) }}"
  when: cluster_is_first_of_site
