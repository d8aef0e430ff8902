---
- name: See whether the host is part of a cluster already
  ansible.builtin.stat:
    path: /etc/xpd/secret
  register: certificates_host

- name: See whether its secret is here
  ansible.builtin.stat:
    path: "{{ cluster_folder }}/secret"
  delegate_to: localhost
  become: false
  register: certificates_here

- name: Do not make a second cluster of one
  ansible.builtin.assert:
    that: certificates_here.stat.exists or not certificates_host.stat.exists
    fail_msg: >-
      {{ inventory_hostname }} belongs to a cluster whose secret is not in {{ cluster_folder }}. Copy that folder from where the cluster
      was set up, or set cluster_folder.
    quiet: true

- name: See whether its cluster has begun, and under which name
  ansible.builtin.shell: |
    {{ cluster_has_begun }} || exit 3
    cat /var/lib/xpd/identity.json 2> /dev/null || echo '{}'
  register: certificates_begun
  changed_when: false
  failed_when: certificates_begun.rc not in [0, 3]
  check_mode: false

- name: Do not rename a node
  ansible.builtin.assert:
    that: certificates_named == cluster_node
    fail_msg: >-
      {{ inventory_hostname }} is the node {{ certificates_named }} for good, not {{ cluster_node }}: set cluster_node back.
    quiet: true
  vars:
    certificates_named: "{{ (certificates_begun.stdout | from_json).node | default(cluster_node) }}"
  when: certificates_begun.rc == 0

- name: Make what is missing
  ansible.builtin.include_tasks: make.yml

- name: Give the host its part
  ansible.builtin.include_tasks: give.yml
