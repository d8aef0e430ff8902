---
- name: Read when the configuration last changed
  ansible.builtin.stat:
    path: /etc/xpd/xpd.yaml
  register: xpd_configured

- name: Read when xpd started
  ansible.builtin.stat:
    path: /run/systemd/units/invocation:xpd.service
  register: xpd_since

- name: Apply the changed configuration
  when: xpd_configured.stat.exists and xpd_since.stat.exists and xpd_configured.stat.mtime > xpd_since.stat.mtime
  block:
    - name: Skip the restart while a host is unreachable, to keep the Raft majority
      ansible.builtin.debug:
        msg: xpd is not restarted, because a host is unreachable. The new configuration takes effect in the first run that reaches all hosts.
      when: "'xpd_absent' in groups"

    - name: Restart xpd (PostgreSQL keeps running)
      ansible.builtin.systemd:
        name: xpd.service
        state: restarted
      when: "'xpd_absent' not in groups"

    # A new standby site cannot be healthy until it is added.
    - name: Wait for the restarted node
      ansible.builtin.include_tasks: well.yml
      when:
        - "'xpd_absent' not in groups"
        - not xpd_founded_as_standby or certificates_begun.rc | default(0) == 0 or xpd_site_status is defined
