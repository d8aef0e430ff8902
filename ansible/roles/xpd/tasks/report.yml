---
- name: Run pgctl status and pgctl doctor
  ansible.builtin.shell: |
    pgctl status
    status=$?
    echo
    pgctl doctor
    doctor=$?
    exit $((status > doctor ? status : doctor))
  environment: "{{ cluster_pgctl }}"
  register: xpd_said
  changed_when: false
  failed_when: false
  check_mode: false
  when: cluster_is_first_of_site

- name: Show the status and the findings
  ansible.builtin.debug:
    msg: "{{ xpd_said.stdout_lines + xpd_said.stderr_lines }}"
  failed_when: xpd_said.rc > 1
  when: cluster_is_first_of_site
