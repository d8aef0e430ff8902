---
# Installs or upgrades xpd edge on the hosts of the inventory group edge. A failure stops the rollout.
- name: Set up the edges
  hosts: edge
  become: true
  gather_facts: false
  any_errors_fatal: true
  serial: [1, 25%]
  roles:
    - edge
