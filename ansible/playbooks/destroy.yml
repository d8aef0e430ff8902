---
# Deletes the cluster and all of its data. To confirm, type the cluster's name at the prompt, or pass it: -e destroy=shop
- name: Ask for confirmation
  hosts: xpd
  gather_facts: false
  any_errors_fatal: true
  vars_prompt:
    - name: destroy
      prompt: This deletes the cluster and all of its data. Type the cluster's name to confirm
      private: false
  tasks:
    - name: Verify the cluster name
      ansible.builtin.include_role:
        name: cluster
        tasks_from: named
      vars:
        cluster_typed: "{{ destroy }}"

- name: Destroy the cluster
  hosts: xpd
  become: true
  gather_facts: false
  tasks:
    - name: Remove xpd and its data
      ansible.builtin.include_role:
        name: xpd
        tasks_from: leave
