---
- name: Find the cluster
  ansible.builtin.include_tasks: entrance.yml

- name: Get the tuning recommendations
  ansible.builtin.command: pgctl tune {{ item }}
  environment: "{{ xpd_pgctl }}"
  register: xpd_advice
  changed_when: false
  check_mode: false
  loop: ["", "--json", "--format=ansible"]

- name: Show the recommendations, with reasons and as inventory variables
  ansible.builtin.debug:
    msg: "{{ xpd_advice.results[0].stdout_lines + xpd_advice.results[2].stdout_lines }}"

- name: Apply the recommended PostgreSQL settings
  ansible.builtin.command: pgctl tune apply --yes --reason Ansible
  environment: "{{ xpd_pgctl }}"
  changed_when: true
  when: xpd_apply | bool and (xpd_advice.results[1].stdout | from_json).cluster | length > 0
