---
xpd_package: "{{ playbook_dir }}/../../bin/xpd_*.deb"
xpd_health_port: 8301
xpd_flags: {}
xpd_settings: {}
xpd_keys: {}
xpd_oidc_issuer: ""
xpd_oidc_client_id: ""
xpd_oidc_roles: {}
xpd_oidc_console_url: ""
xpd_oidc_ca_file: ""
