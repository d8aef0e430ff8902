---
# The old one stays beside the new one until all hosts have that: whoever is interrupted
# here starts the playbook again.
- name: Make another secret
  ansible.builtin.shell: umask 077 && openssl rand -hex 32 > unfinished && mv unfinished secret.new
  args:
    chdir: "{{ cluster_folder }}"
    creates: secret.new
  delegate_to: localhost
  become: false
  run_once: true

- name: Lay it beside the old one
  ansible.builtin.copy:
    src: "{{ cluster_folder }}/secret.new"
    dest: /etc/xpd/secret.new
    owner: postgres
    group: postgres
    mode: "0600"
  diff: false
  no_log: true

- name: Stop xpd everywhere, while PostgreSQL runs on
  ansible.builtin.systemd:
    name: xpd.service
    state: stopped

- name: Take the new secret
  ansible.builtin.command: mv /etc/xpd/secret.new /etc/xpd/secret
  changed_when: true

- name: Start xpd everywhere
  ansible.builtin.systemd:
    name: xpd.service
    state: started

- name: Forget the old secret
  ansible.builtin.command: mv secret.new secret
  args:
    chdir: "{{ cluster_folder }}"
  delegate_to: localhost
  become: false
  run_once: true
  changed_when: true
