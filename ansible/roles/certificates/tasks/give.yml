---
- name: Create the configuration directories
  ansible.builtin.file:
    path: "{{ item.path }}"
    state: directory
    owner: "{{ item.owner }}"
    group: postgres
    mode: "{{ item.mode }}"
  loop:
    - {path: /etc/xpd, owner: root, mode: "0750"}
    - {path: /etc/xpd/tls, owner: postgres, mode: "0700"}

- name: Copy the node's certificate
  ansible.builtin.copy:
    src: "{{ cluster_folder }}/tls/{{ cluster_node }}/{{ item }}"
    dest: /etc/xpd/tls/{{ item }}
    owner: postgres
    group: postgres
    mode: "0600"
  diff: false
  no_log: true
  loop: [ca.crt, node.key, node.crt]

- name: Copy the cluster secret and the token hashes
  ansible.builtin.copy:
    src: "{{ cluster_folder }}/{{ item }}"
    dest: /etc/xpd/{{ item }}
    owner: postgres
    group: postgres
    mode: "0600"
  diff: false
  no_log: true
  loop: [secret, tokens]

- name: Copy the operator token, so that root can use pgctl on the host
  ansible.builtin.copy:
    src: "{{ cluster_folder }}/operator.token"
    dest: /etc/xpd/operator.token
    owner: root
    group: root
    mode: "0600"
  diff: false
  no_log: true
