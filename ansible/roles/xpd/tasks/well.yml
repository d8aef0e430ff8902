---
# pgctl contacts only the local node, so the task also waits until that node is running again.
- name: Wait until the cluster is healthy
  ansible.builtin.command: pgctl status
  environment: "{{ cluster_pgctl | combine({'PGCTL_SERVER': cluster_pgctl.PGCTL_SERVER | split(',') | first}) }}"
  register: xpd_well
  changed_when: false
  until: xpd_well.rc == 0
  retries: 120
  delay: 1
  when: not ansible_check_mode
