---
- name: Read the PostgreSQL version of the existing data
  ansible.builtin.command:
    argv: [cat, "{{ (xpd_flags | default({}))['adopt'] | default((xpd_flags | default({}))['pg-data'] | default('/var/lib/xpd/pg/data')) }}/PG_VERSION"]
  register: postgresql_data
  changed_when: false
  failed_when: false
  check_mode: false

- name: Check the PostgreSQL version
  ansible.builtin.assert:
    that: postgresql_major | string in ['15', '16', '17', '18'] and postgresql_of_data | difference([postgresql_major | string]) | length == 0
    fail_msg: >-
      postgresql_version is
      {{ postgresql_major }}{{ ', but the existing data has version ' ~ postgresql_of_data | join(' and ') if postgresql_of_data else '' }}.
      The variable selects 15, 16, 17 or 18 for a new cluster, and does not upgrade an existing cluster. After pgctl upgrade, set the variable
      to the new version, or remove it.
    quiet: true

- name: Report an untested platform
  ansible.builtin.debug:
    msg: >-
      This cluster is outside the tested matrix of xpd, because it uses {{ postgresql_untested | join(' and ') }}.
      See "PostgreSQL 16 and Ubuntu" in docs/operations/install.md.
  when: postgresql_untested | length > 0
  run_once: true

- name: Check whether PostgreSQL is already installed
  ansible.builtin.stat:
    path: /usr/lib/postgresql/{{ postgresql_major }}/bin/postgres
  register: postgresql_there

- name: Install postgresql-common
  ansible.builtin.apt:
    name: postgresql-common
    update_cache: true
    cache_valid_time: 3600
    install_recommends: false
  when: not postgresql_there.stat.exists

- name: Disable the creation of Debian's default cluster
  ansible.builtin.lineinfile:
    path: /etc/postgresql-common/createcluster.conf
    regexp: ^#?\s*create_main_cluster\b
    line: create_main_cluster = false
  when: (not postgresql_there.stat.exists or postgresql_beside | string != '') and not ansible_check_mode

- name: Query apt for the PostgreSQL version
  ansible.builtin.command: apt-cache madison postgresql-{{ postgresql_major }}
  register: postgresql_offered
  changed_when: false
  # A version that remains from the previous Debian release also needs an apt source, for its security updates.
  when: postgresql_major | int < postgresql_own | int or (not postgresql_there.stat.exists and postgresql_major | int != postgresql_own | int)

- name: Check that the PostgreSQL version is available
  ansible.builtin.assert:
    that: postgresql_offered.stdout | default('not asked') != '' or postgresql_from_debian_12 | bool
    fail_msg: >-
      {{ ansible_distribution }} {{ ansible_distribution_version }} has no package postgresql-{{ postgresql_major }}. Add the PostgreSQL
      project's apt repository on {{ inventory_hostname }}, or use a release that has the package.
    quiet: true
  when: not ansible_check_mode

- name: Add the previous Debian release as an apt source
  ansible.builtin.script: debian-12-packages.sh
  changed_when: true
  when: not ansible_check_mode and postgresql_offered.stdout | default('not asked') == ''

- name: Install PostgreSQL
  ansible.builtin.apt:
    name: postgresql-{{ postgresql_major }}
    install_recommends: false
  when: not ansible_check_mode or postgresql_there.stat.exists

- name: Install the additional version for a major upgrade
  ansible.builtin.apt:
    name: postgresql-{{ postgresql_beside }}
    update_cache: true
    cache_valid_time: 3600
    install_recommends: false
  when: postgresql_beside | string != ''

- name: Query apt for the legacy time zones
  ansible.builtin.command: apt-cache madison tzdata-legacy
  register: postgresql_legacy_zones
  changed_when: false
  check_mode: false

# Debian 12 has these zones in tzdata.
- name: Install the legacy time zones, such as US/Eastern
  ansible.builtin.apt:
    name: tzdata-legacy
    update_cache: true
    cache_valid_time: 3600
    install_recommends: false
  when: postgresql_legacy_zones.stdout != ''

- name: Install the extensions' packages
  ansible.builtin.include_tasks: extensions.yml
  when: postgresql_extensions | length > 0

# The directory does not show whether needrestart is installed, because the xpd package creates the directory too.
- name: Create the configuration directory of needrestart
  ansible.builtin.file:
    path: /etc/needrestart/conf.d
    state: directory
    owner: root
    group: root
    mode: "0755"

- name: Prevent library updates from restarting xpd on all hosts at once
  ansible.builtin.copy:
    content: |
      # Written by Ansible. An update of xpd restarts it, one host after the other.
      $nrconf{override_rc}{qr(^xpd)} = 0;
    dest: /etc/needrestart/conf.d/xpd.conf
    owner: root
    group: root
    mode: "0644"
