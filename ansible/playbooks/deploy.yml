---
# Deploys a cluster on the hosts of the inventory. Run this playbook again after every change to the inventory: new hosts become
# members, and hosts with a changed configuration restart xpd one at a time.
- name: Prepare the hosts
  ansible.builtin.import_playbook: hosts.yml

- name: Restart nodes whose configuration has changed
  hosts: xpd_present
  become: true
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  tasks:
    - name: Restart xpd
      ansible.builtin.include_role:
        name: xpd
        tasks_from: restart

- name: Find the active site
  ansible.builtin.import_playbook: sites.yml

- name: Wait for the cluster
  hosts: xpd_active_site
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Wait for the cluster
      ansible.builtin.include_role:
        name: xpd
        tasks_from: cluster
      run_once: true

- name: Add the standby site
  hosts: xpd_present:!xpd_active_site
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Add the site to the active site
      ansible.builtin.include_role:
        name: xpd
        tasks_from: pair
      run_once: true
      when: not ansible_check_mode

- name: Add new nodes
  hosts: xpd_present
  become: true
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  tasks:
    - name: Add the node to the cluster
      ansible.builtin.include_role:
        name: xpd
        tasks_from: join
      when: not (ansible_check_mode and 'xpd_standby_site' in group_names and xpd_site_status.term == 0)

- name: Prevent a new single node from creating a second cluster
  hosts: xpd_present
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Replace the option single-node with join
      ansible.builtin.include_role:
        name: xpd
        tasks_from: single

- name: Set up backups
  hosts: xpd_active_site
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Configure the backup plan
      ansible.builtin.include_role:
        name: backups
        tasks_from: plan
      run_once: true
      when: backups_repositories | default([]) | length > 0 and not ansible_check_mode and restore_as | default('') != 'copy'

- name: Set up Prometheus
  ansible.builtin.import_playbook: prometheus.yml

- name: Show the cluster status
  hosts: xpd_present
  become: true
  gather_facts: false
  tasks:
    - name: Show pgctl status
      ansible.builtin.include_role:
        name: xpd
        tasks_from: show

    - name: Report unreachable hosts
      ansible.builtin.fail:
        msg: >-
          Cannot reach {{ groups['xpd_absent'] | join(', ') }}; the other hosts were deployed. Run this playbook again when all hosts are
          reachable, or run replace-node.yml for a host that is permanently lost.
      run_once: true
      when: "'xpd_absent' in groups"
