---
- name: Look at the configuration
  ansible.builtin.stat:
    path: /etc/xpd/xpd.yaml
  register: xpd_configured

- name: Ask since when xpd runs
  ansible.builtin.stat:
    path: /run/systemd/units/invocation:xpd.service
  register: xpd_since

- name: Take the configuration
  when: xpd_configured.stat.exists and xpd_since.stat.exists and xpd_configured.stat.mtime > xpd_since.stat.mtime
  block:
    - name: Keep the majority while a host is away
      ansible.builtin.debug:
        msg: xpd is not restarted, and takes its new configuration in the first run that reaches all hosts.
      when: "'xpd_absent' in groups"

    - name: Restart xpd, while PostgreSQL runs on
      ansible.builtin.systemd:
        name: xpd.service
        state: restarted
      when: "'xpd_absent' not in groups"

    - name: Wait for it
      ansible.builtin.include_tasks: well.yml
      when: "'xpd_absent' not in groups"
