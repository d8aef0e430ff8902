---
- name: Find the cluster
  ansible.builtin.include_tasks: entrance.yml

- name: Wait until the cluster accepts writes, and up to one minute for it to be healthy
  ansible.builtin.shell: |
    for i in $(seq 180); do
      pgctl status > /dev/null 2>&1 && break
      [ $? = 1 ] && [ $i -gt {{ 0 if 'xpd_absent' in groups else 60 }} ] && break
      sleep 1
    done
    pgctl status
  environment: "{{ xpd_pgctl }}"
  register: xpd_cluster
  changed_when: false
  failed_when: xpd_cluster.rc > 1
  when: not ansible_check_mode
