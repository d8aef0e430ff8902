---
# The control node keeps the old secret next to the new secret until all hosts have the new secret. If these tasks are interrupted,
# run the playbook again.
- name: Generate a new cluster secret
  ansible.builtin.shell: umask 077 && openssl rand -hex 32 > unfinished && mv unfinished secret.new
  args:
    chdir: "{{ cluster_folder }}"
    creates: secret.new
  delegate_to: localhost
  become: false
  run_once: true

- name: Copy the new secret to the host, next to the old secret
  ansible.builtin.copy:
    src: "{{ cluster_folder }}/secret.new"
    dest: /etc/xpd/secret.new
    owner: postgres
    group: postgres
    mode: "0600"
  diff: false
  no_log: true

- name: Stop xpd on all hosts (PostgreSQL keeps running)
  ansible.builtin.systemd:
    name: xpd.service
    state: stopped

- name: Activate the new secret
  ansible.builtin.command: mv /etc/xpd/secret.new /etc/xpd/secret
  changed_when: true

- name: Start xpd on all hosts
  ansible.builtin.systemd:
    name: xpd.service
    state: started

- name: Replace the old secret on the control node
  ansible.builtin.command: mv secret.new secret
  args:
    chdir: "{{ cluster_folder }}"
  delegate_to: localhost
  become: false
  run_once: true
  changed_when: true
