---
# Performs a rolling upgrade: installs xpd_package on one host at a time, the primary's host last. PostgreSQL keeps running, and no
# request fails. With -e postgresql=true, then also installs the latest minor version of PostgreSQL. A standby site is upgraded first.
- name: Find the primary
  hosts: xpd
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Wait until the cluster is healthy
      ansible.builtin.include_role:
        name: xpd
        tasks_from: well

    - name: Determine whether this node is the primary
      ansible.builtin.include_role:
        name: xpd
        tasks_from: primary

    - name: Group the hosts into primary and standbys
      ansible.builtin.group_by:
        key: "{{ 'xpd_primary' if xpd_is_primary else 'xpd_standby_site' if xpd_in_standby_site else 'xpd_standby' }}"

- name: Upgrade the standby site
  hosts: xpd_standby_site
  become: true
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  tasks: &upgrade
    - name: Upgrade xpd
      ansible.builtin.include_role:
        name: xpd
        tasks_from: upgrade

- name: Upgrade the standbys
  hosts: xpd_standby
  become: true
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  tasks: *upgrade

- name: Upgrade the primary's host
  hosts: xpd_primary
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks: *upgrade

- name: Upgrade PostgreSQL in the standby site
  hosts: xpd_standby_site
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks: &minor
    - name: Install the latest minor version, and restart PostgreSQL
      ansible.builtin.include_role:
        name: xpd
        tasks_from: minor
      when: postgresql | default(false) | bool

- name: Upgrade PostgreSQL
  hosts: xpd:!xpd_standby_site
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks: *minor
