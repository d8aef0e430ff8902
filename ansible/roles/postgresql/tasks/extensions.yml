---
# Any node can become the primary or restore a backup, so every host needs the extensions for each installed version.
- name: Update the package lists for the extensions
  ansible.builtin.apt:
    update_cache: true
    cache_valid_time: 3600
  changed_when: false

- name: Query apt for the extensions
  ansible.builtin.command:
    argv: [apt-cache, show, --no-all-versions, "{{ item }}"]
  loop: "{{ postgresql_extension_packages }}"
  register: postgresql_extensions_offered
  changed_when: false
  failed_when: false
  check_mode: false

- name: Check that the extensions are available
  ansible.builtin.assert:
    that: postgresql_extensions_missing | length == 0
    fail_msg: >-
      postgresql_extensions needs {{ postgresql_extensions_missing | join(', ') }}, which apt on {{ inventory_hostname }} does not offer.
      Debian 12 has no pgvector. Extensions that come with PostgreSQL, such as pg_trgm, need no entry. Correct the name, add the
      PostgreSQL project's apt repository, or use a newer Debian release.
    quiet: true
  vars:
    postgresql_extensions_missing: "{{ postgresql_extensions_offered.results | rejectattr('stdout', 'search', 'Version:') | map(attribute='item') | list }}"
  when: not ansible_check_mode or postgresql_there.stat.exists

- name: Install the extensions
  ansible.builtin.apt:
    name: "{{ postgresql_extension_packages }}"
    install_recommends: false
  when: not ansible_check_mode or postgresql_there.stat.exists
