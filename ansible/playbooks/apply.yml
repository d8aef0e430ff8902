---
# Makes the cluster's settings, pg_hba.conf rules, roles and databases match a file on the control machine: -e file=cluster.yaml.
# With --check, only shows the changes. With -e allow_drop=true, also drops the objects that have state: absent.
- name: Find the reachable hosts
  ansible.builtin.import_playbook: reach.yml

- name: Find the active site
  ansible.builtin.import_playbook: sites.yml

- name: Write the credentials
  hosts: xpd_present
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Write the credentials, which include the passwords of the roles
      ansible.builtin.include_role:
        name: xpd
        tasks_from: keys

- name: Apply the cluster's configuration file
  hosts: xpd_active_site
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Run pgctl apply
      ansible.builtin.include_role:
        name: xpd
        tasks_from: apply
      vars:
        xpd_apply_file: "{{ [lookup('ansible.builtin.env', 'PWD'), file | mandatory('Name the file with -e file=cluster.yaml') | expanduser] | path_join }}"
        xpd_allow_drop: "{{ allow_drop | default(false) | bool }}"
      run_once: true
