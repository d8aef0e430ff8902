---
- name: Check whether the host already has a cluster secret
  ansible.builtin.stat:
    path: /etc/xpd/secret
  register: certificates_host

- name: Check whether the control node has the cluster secret
  ansible.builtin.stat:
    path: "{{ cluster_folder }}/secret"
  delegate_to: localhost
  become: false
  register: certificates_here

- name: Refuse to create a second secret for an existing cluster
  ansible.builtin.assert:
    that: certificates_here.stat.exists or not certificates_host.stat.exists
    fail_msg: >-
      {{ inventory_hostname }} belongs to a cluster whose secret is not in {{ cluster_folder }}. Copy that directory from the machine that
      deployed the cluster, or set cluster_folder.
    quiet: true

- name: Check whether the node is already initialized, and read its name
  ansible.builtin.shell: |
    {{ cluster_has_begun }} || exit 3
    cat /var/lib/xpd/identity.json 2> /dev/null || echo '{}'
  register: certificates_begun
  changed_when: false
  failed_when: certificates_begun.rc not in [0, 3]
  check_mode: false

- name: Refuse to rename a node
  ansible.builtin.assert:
    that: certificates_named == cluster_node
    fail_msg: >-
      {{ inventory_hostname }} is the node {{ certificates_named }} and cannot be renamed to {{ cluster_node }}. Set cluster_node back to
      {{ certificates_named }}.
    quiet: true
  vars:
    certificates_named: "{{ (certificates_begun.stdout | from_json).node | default(cluster_node) }}"
  when: certificates_begun.rc == 0

- name: Refuse to create two sites at once
  ansible.builtin.assert:
    that: groups['xpd'] is not subset(certificates_empty_hosts)
    fail_msg: >-
      Neither site has a database yet. Run deploy.yml with only the hosts of the active site in the inventory. Then add the hosts of the
      other site, and run standby-site.yml.
    quiet: true
  when: cluster_has_two_sites

- name: Create missing certificates, secret and tokens
  ansible.builtin.include_tasks: make.yml

- name: Copy the certificates, secret and tokens to the host
  ansible.builtin.include_tasks: give.yml
