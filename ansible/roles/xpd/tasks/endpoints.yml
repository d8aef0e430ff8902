---
- name: Check whether PgBouncer is already installed
  ansible.builtin.stat:
    path: /usr/sbin/pgbouncer
  register: xpd_pgbouncer

- name: Install PgBouncer without starting its service
  ansible.builtin.apt:
    name: pgbouncer
    update_cache: true
    cache_valid_time: 3600
    install_recommends: false
    policy_rc_d: 101
  when: not xpd_pgbouncer.stat.exists

# xpd runs its own PgBouncer processes. A service that existed before may have other users, and is left alone.
- name: Disable the PgBouncer service
  ansible.builtin.systemd:
    name: pgbouncer.service
    enabled: false
  when: not xpd_pgbouncer.stat.exists and not ansible_check_mode
