---
- name: Find the active site
  when: cluster_has_two_sites
  block:
    - name: Read the status of the host's site
      ansible.builtin.command: pgctl --json status
      environment: "{{ cluster_pgctl }}"
      register: xpd_status
      changed_when: false
      failed_when: false
      check_mode: false
      until: xpd_status.stdout is match('{') or ansible_check_mode
      retries: 30
      delay: 1

    # A cluster without a second site has no field site, and a node that has not joined yet reports epoch 0.
    - name: Record the role of the host's site
      ansible.builtin.set_fact:
        xpd_site_status: "{{ xpd_parsed.site | default({'role': 'active' if xpd_parsed.epoch | default(0) else 'unknown', 'term': 0}) }}"
      vars:
        xpd_parsed: "{{ xpd_status.stdout | default('{}', true) | from_json }}"

    - name: Check that exactly one site is active
      ansible.builtin.assert:
        that: xpd_active_sites | length == 1
        fail_msg: >-
          {{ 'Both sites are active. Restore the link, so that the former active site stops, or delete that site from the inventory.'
          if xpd_active_sites else 'No reachable host is in the active site. Run pgctl site status, and pgctl site promote if that site is lost.' }}
        quiet: true

- name: Group the hosts by the role of their site
  ansible.builtin.group_by:
    key: "{{ 'xpd_standby_site' if cluster_has_two_sites and cluster_site not in xpd_active_sites else 'xpd_active_site' }}"
  changed_when: false
