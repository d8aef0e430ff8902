---
- name: Run xpd certs on the control node
  ansible.builtin.command:
    argv: "{{ [certificates_program, 'certs', '--json', '--dir', cluster_folder ~ '/tls', '--days', certificates_days | string, certificates_how] }}"
  delegate_to: localhost
  become: false
  run_once: true
  changed_when: true

- name: Read the host's clock
  ansible.builtin.command: date +%s
  register: certificates_clock
  changed_when: false

- name: Copy the new certificates to the host
  ansible.builtin.include_tasks: give.yml

- name: Wait until xpd has loaded the new certificates
  ansible.builtin.command: journalctl --unit xpd --since @{{ certificates_clock.stdout }} --grep 'TLS files replaced' --quiet
  register: certificates_taken
  changed_when: false
  until: certificates_taken.rc == 0
  retries: 60
  delay: 1
