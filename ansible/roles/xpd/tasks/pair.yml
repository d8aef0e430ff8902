---
# These tasks run once, on a node of the standby site, after sites.yml.
- name: Pair the sites
  vars:
    xpd_active_host: >-
      {{ groups['xpd_active_site'] | map('extract', hostvars) | selectattr('xpd_site_status.role', 'eq', 'active')
      | map(attribute='inventory_hostname') | first }}
    xpd_link: "{{ hostvars[xpd_active_host].xpd_site_status }}"
    xpd_is_paired: "{{ xpd_link.peer is defined }}"
    xpd_was_added: "{{ ansible_play_hosts | map('extract', hostvars, ['xpd_site_status', 'term']) | max > 0 }}"
  block:
    - name: Check that the active site has not removed this site
      ansible.builtin.assert:
        that: xpd_is_paired or not xpd_was_added
        fail_msg: >-
          The active site has removed the site {{ cluster_site }}. Delete its hosts from the inventory. To create the site again, run
          destroy.yml with --limit {{ cluster_hosts | join(',') }}, and then standby-site.yml.
        quiet: true

    - name: Check that the active site has no earlier standby site
      ansible.builtin.assert:
        that: xpd_was_added or not xpd_is_paired
        fail_msg: >-
          The active site already has a standby site, but the hosts of {{ cluster_site }} do not belong to it. If they replace that site,
          run pgctl site remove on {{ xpd_active_host }}. Otherwise, check the link between the sites. Then run this playbook again.
        quiet: true

    # For a site that is already added, the command only waits, for example for a clone that an interrupted run has started.
    - name: Add the standby site, and wait until it streams
      ansible.builtin.command:
        argv: [pgctl, site, add, "{{ cluster_entry }}", --name, "{{ hostvars[xpd_active_host].cluster_site }}", --yes, --reason, Ansible]
      environment: "{{ hostvars[groups['xpd_active_site'] | first].xpd_pgctl }}"
      changed_when: not xpd_is_paired
      when: not xpd_is_paired or xpd_link.reachable and not xpd_link.streaming and 'xpd_absent' not in groups

- name: Wait for the standby site
  ansible.builtin.include_tasks: writable.yml
