---
# Issues new certificates for all nodes. With -e authority=true, also replaces the certificate authority (CA). In that case,
# distribute the new ca.crt to users and applications before they need it to connect.
- name: Trust a new CA in addition to the old CA
  hosts: "{{ 'xpd' if authority | default(false) | bool else 'none' }}"
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Create the new CA, and wait until all nodes trust it
      ansible.builtin.include_role:
        name: certificates
        tasks_from: renew
      vars:
        certificates_how: --rotate-ca

- name: Make Prometheus trust both CAs
  hosts: "{{ 'monitoring' if authority | default(false) | bool else 'none' }}"
  become: true
  gather_facts: false
  any_errors_fatal: true
  ignore_unreachable: true # a later run of prometheus.yml updates a host that is unreachable now
  tasks:
    - name: Copy ca.crt to Prometheus
      ansible.builtin.include_role:
        name: monitoring
        tasks_from: trust

- name: Make the edges trust both CAs
  hosts: "{{ 'edge' if authority | default(false) | bool else 'none' }}"
  become: true
  gather_facts: false
  any_errors_fatal: true
  serial: 25%
  tasks:
    - name: Copy ca.crt to the edges
      ansible.builtin.include_role:
        name: edge
        tasks_from: configure

- name: Renew the certificates
  hosts: xpd
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Renew the certificates, and wait until all nodes have loaded them
      ansible.builtin.include_role:
        name: certificates
        tasks_from: renew
      vars:
        certificates_how: --renew

- name: Stop trusting the old CA
  hosts: "{{ 'xpd' if authority | default(false) | bool else 'none' }}"
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Remove the old CA
      ansible.builtin.include_role:
        name: certificates
        tasks_from: renew
      vars:
        certificates_how: --drop-old-ca

- name: Make Prometheus trust only the new CA
  hosts: "{{ 'monitoring' if authority | default(false) | bool else 'none' }}"
  become: true
  gather_facts: false
  any_errors_fatal: true
  ignore_unreachable: true # a later run of prometheus.yml updates a host that is unreachable now
  tasks:
    - name: Copy ca.crt to Prometheus
      ansible.builtin.include_role:
        name: monitoring
        tasks_from: trust
