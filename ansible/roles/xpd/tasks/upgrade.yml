---
- name: Find the package and the installed version
  ansible.builtin.include_tasks: package.yml

- name: Install the package
  ansible.builtin.include_tasks: install.yml

- name: Wait for the upgraded node
  ansible.builtin.include_tasks: well.yml
