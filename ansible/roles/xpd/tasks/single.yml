---
- name: Rewrite the configuration of a single node, and restart xpd if it has changed
  ansible.builtin.include_tasks: "{{ xpd_step }}"
  loop: [configure.yml, restart.yml]
  loop_control:
    loop_var: xpd_step
  when: cluster_hosts | length == 1
