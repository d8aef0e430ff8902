---
- name: Install pgBackRest
  ansible.builtin.apt:
    name: pgbackrest
    install_recommends: false
  when: not ansible_check_mode

- name: Generate the backup passphrase, or read it from the recovery bundle # noqa: risky-shell-pipe
  ansible.builtin.shell: |
    umask 077
    if [ -e kit.tar ]; then tar -xOf kit.tar keys | sed -n 's/^backup-passphrase *= *//p'; else openssl rand -hex 32; fi > unfinished
    [ -s unfinished ] && mv unfinished backup-passphrase
  args:
    chdir: "{{ cluster_folder }}"
    creates: backup-passphrase
  delegate_to: localhost
  become: false
  run_once: true
  when: "'backup-passphrase' not in backups_keys"

- name: Write the backup credentials, and keep other entries of the credentials file
  ansible.builtin.lineinfile:
    path: /etc/xpd/keys
    regexp: '^\s*{{ item | regex_escape }}\s*[=:]'
    line: "{{ item }} = {{ backups_keys[item] if item in backups_keys else lookup('ansible.builtin.file', cluster_folder ~ '/backup-passphrase') }}"
    create: true
    owner: postgres
    group: postgres
    mode: "0600"
  # The loop lists only names. Ansible evaluates a loop even for a skipped task, and the passphrase file may not exist then.
  loop: "{{ (backups_keys | list + ['backup-passphrase']) | unique }}"
  diff: false
  no_log: true
  when: not ansible_check_mode

# Every host needs the file, because plan.yml can run on a different host each time.
- name: Copy the CA certificate of the repository endpoint
  ansible.builtin.copy:
    src: "{{ backups_ca }}"
    dest: /etc/xpd/repository-ca.crt
    owner: root
    group: root
    mode: "0644"
  when: backups_ca != '' and not ansible_check_mode
