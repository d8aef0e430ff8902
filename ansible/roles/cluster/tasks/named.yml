---
- name: Check that the typed name is the cluster's name
  ansible.builtin.assert:
    that: cluster_typed == cluster_name
    fail_msg: "The cluster is called {{ cluster_name }}, not {{ cluster_typed }}. Nothing was deleted."
    quiet: true
