---
- name: Read the host's architecture
  ansible.builtin.command: dpkg --print-architecture
  register: xpd_architecture
  changed_when: false
  check_mode: false

- name: Find the package
  ansible.builtin.set_fact:
    xpd_found: "{{ lookup('ansible.builtin.fileglob', xpd_package, wantlist=true) | select('search', '_' ~ xpd_architecture.stdout ~ '\\.deb$') | sort }}"

- name: Check that exactly one package matches
  ansible.builtin.assert:
    that: xpd_found | length == 1
    fail_msg: >-
      Found {{ 'no package' if not xpd_found else xpd_found | length ~ ' packages' }} for {{ xpd_architecture.stdout }} at
      {{ xpd_package }}, but exactly one is required. Run make package, or set xpd_package to the path of the package.
      {{ xpd_found | join(' ') }}
    quiet: true

- name: Read the installed xpd version
  ansible.builtin.command: dpkg-query --show --showformat '${db:Status-Status} ${Version}' xpd
  register: xpd_installed
  changed_when: false
  failed_when: false
  check_mode: false
