---
# Shows the recommendations of pgctl tune. With -e apply=true, applies the PostgreSQL settings: one standby gets the settings first,
# and they are reverted automatically if they harm that standby. To apply the kernel settings, copy them from the output into the
# inventory, and run deploy.yml.
- name: Find the reachable hosts
  ansible.builtin.import_playbook: reach.yml

- name: Find the active site
  ansible.builtin.import_playbook: sites.yml

- name: Tune the cluster
  hosts: xpd_active_site
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Run pgctl tune
      ansible.builtin.include_role:
        name: xpd
        tasks_from: tune
      vars:
        xpd_apply: "{{ apply | default(false) | bool }}"
      run_once: true
