---
# Changes nothing: says what would be in the way, and what the cluster says of itself.
- name: Find the hosts
  ansible.builtin.import_playbook: reach.yml

- name: Check the hosts
  hosts: xpd_present
  become: true
  gather_facts: false
  roles:
    - preflight

- name: Ask the cluster
  hosts: xpd_present
  become: true
  gather_facts: false
  tasks:
    - name: Ask the cluster
      ansible.builtin.include_role:
        name: xpd
        tasks_from: report
      run_once: true

    - name: Name the hosts that were left out
      ansible.builtin.fail:
        msg: >-
          No answer from {{ groups['xpd_absent'] | join(', ') }}; the others are checked. Run this again when all are back,
          or replace-node.yml for a host that is lost.
      run_once: true
      when: "'xpd_absent' in groups"
