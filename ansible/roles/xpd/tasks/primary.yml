---
- name: Read the cluster status
  ansible.builtin.command: pgctl --json status
  environment: "{{ cluster_pgctl }}"
  register: xpd_status
  changed_when: false
  failed_when: xpd_status.rc > 2
  check_mode: false

- name: Record whether this node is the primary
  ansible.builtin.set_fact:
    xpd_is_primary: "{{ (xpd_status.stdout | from_json).primary | default('') == cluster_node }}"
    xpd_in_standby_site: "{{ (xpd_status.stdout | from_json).site.role | default('') == 'standby' }}"
