---
# If this task fails, journalctl -u xpd-edge shows the cause.
- name: Request /online from the edge's first address
  ansible.builtin.uri:
    url: "{{ 'http://localhost' if edge_socket else edge_scheme ~ '://' ~ edge_address | regex_replace('^(0\\.0\\.0\\.0)?:', '127.0.0.1:') }}/online"
    unix_socket: "{{ edge_socket | default(omit, true) }}"
    use_proxy: false
    validate_certs: false # The certificate is for the name that applications use, and the request has no secret.
  vars:
    edge_address: "{{ [edge_config.listen | default('127.0.0.1:8310')] | flatten | first | split(',') | first }}"
    edge_socket: "{{ edge_address[5:] if edge_address.startswith('unix:') else '' }}"
    edge_scheme: "{{ 'https' if 'tls-cert' in edge_config else 'http' }}"
  register: edge_online
  until: edge_online.status == 200
  retries: 30
  delay: 1
