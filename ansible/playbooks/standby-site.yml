---
# Creates a standby site for an existing cluster. First add the new hosts to the group xpd, and set cluster_site for the hosts of both
# sites. The site whose hosts have no database becomes the standby site.
- name: Check the inventory
  hosts: localhost
  connection: local
  gather_facts: false
  tasks:
    - name: Check that the inventory has a second site
      ansible.builtin.assert:
        that: groups['xpd'] | map('extract', hostvars) | map(attribute='cluster_site', default='') | unique | length > 1
        fail_msg: The inventory has only one site. Set cluster_site to one name for the existing hosts, and to another name for the new hosts.
        quiet: true

- name: Deploy
  ansible.builtin.import_playbook: deploy.yml
