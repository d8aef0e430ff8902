---
- name: Copy the package
  ansible.builtin.copy:
    src: "{{ xpd_found | first }}"
    dest: "/var/cache/{{ xpd_found | first | basename }}"
    owner: root
    group: root
    mode: "0644"

- name: Install the package with apt
  ansible.builtin.apt:
    deb: "/var/cache/{{ xpd_found | first | basename }}"
    allow_downgrade: true
  when: not ansible_check_mode
