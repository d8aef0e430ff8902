---
- name: Set the backup plan
  ansible.builtin.command:
    argv: >-
      {{ ['pgctl', 'backup', 'set', '--yes', '--reason=Ansible', '--if-changed'] + backups_repositories | map('regex_replace', '^', '--repository=') | list
      + (['--repository-ca=/etc/xpd/repository-ca.crt'] if backups_ca != '' else []) + backups_flags }}
  environment: "{{ cluster_pgctl }}"
  register: backups_set
  changed_when: "'that is the plan already' not in backups_set.stdout"

- name: Check whether the recovery bundle is unsaved or outdated (finding XPD-D047)
  ansible.builtin.command: pgctl --json doctor
  environment: "{{ cluster_pgctl }}"
  register: backups_doctor
  changed_when: false
  failed_when: false

- name: Fetch the recovery bundle # noqa: no-handler
  when: backups_set is changed or 'XPD-D047' in backups_doctor.stdout or (cluster_folder ~ '/kit.tar') is not file
  block:
    - name: Create the recovery bundle # noqa: deprecated-command-syntax no-handler
      ansible.builtin.shell: rm -f /etc/xpd/kit.tar && pgctl backup kit /etc/xpd/kit.tar
      environment: "{{ cluster_pgctl }}"
      register: backups_kit
      changed_when: true
      until: backups_kit.rc == 0
      retries: 5
      delay: 2

    - name: Read the recovery bundle
      ansible.builtin.slurp:
        src: /etc/xpd/kit.tar
      register: backups_kit_read
      no_log: true

    - name: Save the recovery bundle in cluster_folder
      ansible.builtin.shell: umask 077 && base64 -d > unfinished && mv --backup=numbered unfinished kit.tar
      args:
        chdir: "{{ cluster_folder }}"
        stdin: "{{ backups_kit_read.content }}"
      delegate_to: localhost
      become: false
      changed_when: true
      no_log: true
  always:
    - name: Delete the recovery bundle from the host
      ansible.builtin.file:
        path: /etc/xpd/kit.tar
        state: absent
