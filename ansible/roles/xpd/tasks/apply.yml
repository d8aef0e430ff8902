---
- name: Find the cluster
  ansible.builtin.include_tasks: entrance.yml

- name: Apply the file
  ansible.builtin.command:
    cmd: >-
      pgctl apply --file=- --reason Ansible {{ '--dry-run' if ansible_check_mode else '--yes' }}
      {{ '--allow-drop' if xpd_allow_drop | default(false) | bool else '' }}
    stdin: "{{ lookup('ansible.builtin.file', xpd_apply_file) }}"
  environment: "{{ xpd_pgctl }}"
  register: xpd_applied
  changed_when: xpd_applied.rc in [0, 1] and xpd_applied.stdout != 'No changes.'
  failed_when: xpd_applied.rc not in [0, 1] # A dry run with changes exits with 1.
  check_mode: false

- name: Show the changes and warnings
  ansible.builtin.debug:
    msg: "{{ xpd_applied.stdout_lines + xpd_applied.stderr_lines }}"
