---
- name: Check whether a single node already belongs to a cluster
  ansible.builtin.command: grep -qs '"cluster":' /var/lib/xpd/identity.json
  register: xpd_identity
  changed_when: false
  failed_when: false
  check_mode: false
  when: cluster_hosts | length == 1

- name: Write the configuration
  ansible.builtin.template:
    src: xpd.yaml.j2
    dest: /etc/xpd/xpd.yaml
    owner: root
    group: postgres
    mode: "0640"
