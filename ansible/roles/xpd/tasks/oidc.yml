---
# xpd does not start with incomplete settings, so they are checked before xpd.yaml is written.
- name: Validate the variables for single sign-on
  ansible.builtin.assert:
    that:
      - xpd_oidc_issuer is match('https://')
      - xpd_oidc_client_id | string | length > 0
      - xpd_oidc_roles.values() | reject | list | length == 0
    fail_msg: >-
      Single sign-on requires an https URL in xpd_oidc_issuer, a client ID in xpd_oidc_client_id, and at least one role for each group in
      xpd_oidc_roles.
    quiet: true

- name: Copy the CA of the identity provider
  ansible.builtin.copy:
    src: "{{ xpd_oidc_ca_file }}"
    dest: /etc/xpd/oidc-ca.crt
    owner: root
    group: root
    mode: "0644"
  when: xpd_oidc_ca_file | length > 0
