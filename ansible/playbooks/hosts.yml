---
# Prepares each host, up to starting xpd. deploy.yml and replace-node.yml begin with this playbook.
- name: Find the reachable hosts
  ansible.builtin.import_playbook: reach.yml

- name: Prepare the hosts
  hosts: xpd_present
  become: true
  gather_facts: false
  any_errors_fatal: true
  roles:
    - preflight
    - disks
    - kernel
    - firewall
    - postgresql
    - certificates
    - {role: backups, when: backups_repositories | length > 0}
    - xpd
    - monitoring
