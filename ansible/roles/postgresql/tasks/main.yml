---
- name: Ask which version the data are of
  ansible.builtin.command:
    argv: [cat, "{{ (xpd_flags | default({}))['adopt'] | default((xpd_flags | default({}))['pg-data'] | default('/var/lib/xpd/pg/data')) }}/PG_VERSION"]
  register: postgresql_data
  changed_when: false
  failed_when: false
  check_mode: false

- name: Check the version
  ansible.builtin.assert:
    that: postgresql_major | string in ['15', '17', '18'] and postgresql_of_data | difference([postgresql_major | string]) | length == 0
    fail_msg: >-
      postgresql_version is {{ postgresql_major }}{{ ', and the data are of ' ~ postgresql_of_data | join(' and ') if postgresql_of_data else '' }}:
      it chooses 15, 17 or 18 for a new cluster, and changes none that exists. After pgctl upgrade it names the new one, or is left out.
    quiet: true

- name: See whether PostgreSQL is here already
  ansible.builtin.stat:
    path: /usr/lib/postgresql/{{ postgresql_major }}/bin/postgres
  register: postgresql_there

- name: Install what sets up Debian's own clusters
  ansible.builtin.apt:
    name: postgresql-common
    update_cache: true
    cache_valid_time: 3600
    install_recommends: false
  when: not postgresql_there.stat.exists

- name: Have it set up none
  ansible.builtin.lineinfile:
    path: /etc/postgresql-common/createcluster.conf
    regexp: ^#?\s*create_main_cluster\b
    line: create_main_cluster = false
  when: (not postgresql_there.stat.exists or postgresql_beside | string != '') and not ansible_check_mode

- name: Ask whether apt has that version
  ansible.builtin.command: apt-cache madison postgresql-{{ postgresql_major }}
  register: postgresql_offered
  changed_when: false
  # One that is left from the Debian before needs its security updates, too.
  when: postgresql_major | int < postgresql_own | int or (not postgresql_there.stat.exists and postgresql_major | int != postgresql_own | int)

- name: Check that it can be had
  ansible.builtin.assert:
    that: postgresql_offered.stdout | default('not asked') != '' or postgresql_major | int < postgresql_own | int
    fail_msg: >-
      Debian {{ ansible_distribution_major_version }} has no postgresql-{{ postgresql_major }}: add the PostgreSQL project's own packages
      to apt on {{ inventory_hostname }}, or take a newer Debian.
    quiet: true
  when: not ansible_check_mode

- name: Let apt take it from the Debian before
  ansible.builtin.script: debian-12-packages.sh
  changed_when: true
  when: not ansible_check_mode and postgresql_offered.stdout | default('not asked') == ''

- name: Install PostgreSQL
  ansible.builtin.apt:
    name: postgresql-{{ postgresql_major }}
    install_recommends: false
  when: not ansible_check_mode or postgresql_there.stat.exists

- name: Install the version to upgrade to beside it
  ansible.builtin.apt:
    name: postgresql-{{ postgresql_beside }}
    update_cache: true
    cache_valid_time: 3600
    install_recommends: false
  when: postgresql_beside | string != ''

- name: See whether updates restart services
  ansible.builtin.stat:
    path: /etc/needrestart/conf.d
  register: postgresql_needrestart

- name: Keep updates of libraries from restarting xpd on all hosts at once
  ansible.builtin.copy:
    content: |
      # Written by Ansible. An update of xpd restarts it, one host after the other.
      $nrconf{override_rc}{qr(^xpd)} = 0;
    dest: /etc/needrestart/conf.d/xpd.conf
    owner: root
    group: root
    mode: "0644"
  when: postgresql_needrestart.stat.exists
