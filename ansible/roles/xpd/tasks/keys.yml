---
# One invalid line makes xpd reject the whole credentials file, including the backup credentials.
- name: Validate xpd_keys # noqa: jinja[spacing]
  ansible.builtin.assert:
    that: xpd_keys is mapping and xpd_wrong_keys | length == 0
    fail_msg: >-
      xpd_keys must map names to credentials. A name consists of letters, digits, dots, dashes and underscores. A credential is one line of
      text, in quotes if it is a number. A name must not have a different value in backups_keys, and backup-passphrase is allowed only in
      backups_keys. {{ ('Invalid entries: ' ~ xpd_wrong_keys | join(', ')) if xpd_keys is mapping else '' }}
    quiet: true
  vars:
    xpd_wrong_keys: >-
      {% set wrong = [] %}{% for name, key in xpd_keys.items() %}
      {%- if name | string is not match('[A-Za-z0-9][A-Za-z0-9._-]*\\Z') %}{{ wrong.append('key number %d' % loop.index) or '' }}
      {%- elif key is not string or key | string | trim is not match('[^\\x00-\\x1f]+\\Z') or name == 'backup-passphrase'
      or (backups_keys | default({})).get(name, key) | string != key | string %}{{ wrong.append(name) or '' }}{% endif %}{% endfor %}{{ wrong }}

- name: Write the credentials, and keep other entries of the credentials file
  ansible.builtin.lineinfile:
    path: "{{ xpd_keys_file.path }}"
    regexp: '^\s*{{ item | regex_escape }}\s*[=:]'
    line: '{{ item }} = "{{ xpd_keys[item] | string | trim }}"'
    create: true
    owner: "{{ xpd_keys_file.owner }}"
    group: "{{ xpd_keys_file.group }}"
    mode: "0600"
  loop: "{{ xpd_keys | list | difference(backups_keys | default({}) | list if backups_repositories | default([]) else []) }}"
  diff: false
  no_log: true
  when: not ansible_check_mode
