---
# Sorts the reachable hosts into the groups xpd_active_site and xpd_standby_site, by the role that their site has now. Without a second
# site, all reachable hosts are in xpd_active_site.
- name: Find the active site
  hosts: xpd_present
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Read the role of each site
      ansible.builtin.include_role:
        name: xpd
        tasks_from: sites
