---
# Adds nodes to the cluster. Add the new hosts to the inventory first. This playbook only runs deploy.yml, which adds every new
# host.
- name: Deploy
  ansible.builtin.import_playbook: deploy.yml
