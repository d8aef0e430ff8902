---
- name: Read the host's architecture
  ansible.builtin.command: dpkg --print-architecture
  register: edge_architecture
  changed_when: false
  check_mode: false

- name: Find the package
  ansible.builtin.set_fact:
    edge_found: "{{ lookup('ansible.builtin.fileglob', edge_package, wantlist=true) | select('search', '_' ~ edge_architecture.stdout ~ '\\.deb$') | list }}"

- name: Check that exactly one package matches
  ansible.builtin.assert:
    that: edge_found | length == 1
    fail_msg: >-
      Found {{ edge_found | length }} packages for {{ edge_architecture.stdout }} at {{ edge_package }}, but exactly one is required.
      Run make package, or set edge_package to the path of the package.
    quiet: true

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ edge_found | first }}"
    dest: /var/cache/xpd-edge.deb
    owner: root
    group: root
    mode: "0644"

- name: Install the package with apt
  ansible.builtin.apt:
    deb: /var/cache/xpd-edge.deb
    allow_downgrade: true
  when: not ansible_check_mode

- name: Configure the edge
  ansible.builtin.import_tasks: configure.yml

- name: Apply a changed configuration
  ansible.builtin.meta: flush_handlers

- name: Start the edge
  ansible.builtin.systemd:
    name: xpd-edge.service
    state: started
    enabled: true
  when: not ansible_check_mode

- name: Wait until the edge has a connection to the cluster
  ansible.builtin.import_tasks: wait.yml
  when: not ansible_check_mode
