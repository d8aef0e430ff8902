---
- name: Check that the edge has a token
  ansible.builtin.assert:
    that: edge_token_file is file
    fail_msg: >-
      The edge's token {{ edge_token_file }} does not exist. Add {name: edge, roles: [assign, ingest]} to certificates_tokens and run
      deploy.yml, or set edge_token_file.
    quiet: true

# The edge rereads its token, so no restart is needed.
- name: Copy the token
  ansible.builtin.copy:
    src: "{{ edge_token_file }}"
    dest: "{{ edge_etc.path }}/edge.token"
    owner: "{{ edge_etc.owner }}"
    group: "{{ edge_etc.group }}"
    mode: "0600"
  diff: false
  no_log: true

- name: Copy the cluster's CA certificate
  ansible.builtin.copy:
    src: "{{ edge_ca_file }}"
    dest: "{{ edge_etc.path }}/ca.crt"
    mode: "0644"
  notify: Restart the edge

- name: Write the configuration
  ansible.builtin.template:
    src: edge.yaml.j2
    dest: "{{ edge_etc.path }}/edge.yaml"
    mode: "0644"
  notify: Restart the edge
