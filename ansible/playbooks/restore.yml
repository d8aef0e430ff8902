---
# Deploys a cluster on empty hosts and restores its data from the backups. Pass -e restore_as=successor if the old cluster is
# permanently gone, or -e restore_as=copy if it may still be running. For point-in-time recovery, add -e '{"restore_at": "2026-12-20
# 14:05Z"}'.
- name: Check the arguments
  hosts: xpd
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Check that restore_as is successor or copy
      ansible.builtin.assert:
        that: restore_as | default('') in ['successor', 'copy']
        fail_msg: Pass -e restore_as=successor if the old cluster is permanently gone, or -e restore_as=copy if the old cluster may still be running.
        quiet: true
      run_once: true

    - name: Check that the inventory has one site
      ansible.builtin.assert:
        that: groups['xpd'] | map('extract', hostvars) | map(attribute='cluster_site', default='') | unique | length == 1
        fail_msg: >-
          Cannot restore into two sites. If one site still has the data, run pgctl site promote there instead. Otherwise, restore with only
          one site in the inventory, and then create the other site with standby-site.yml.
        quiet: true
      run_once: true

- name: Deploy
  ansible.builtin.import_playbook: deploy.yml
