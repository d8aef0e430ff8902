---
# Shows what pgctl tune recommends. With -e apply=true PostgreSQL's settings are applied: one
# standby has them first, and they go back by themselves if it suffers. What is the kernel's
# goes into the inventory, as shown, and deploy.yml writes it.
- name: Find the hosts
  ansible.builtin.import_playbook: reach.yml

- name: Tune the cluster
  hosts: xpd_present
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Tune it
      ansible.builtin.include_role:
        name: xpd
        tasks_from: tune
      vars:
        xpd_apply: "{{ apply | default(false) | bool }}"
      run_once: true
