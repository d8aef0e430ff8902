---
xpd_founders: "{{ lookup('ansible.builtin.file', cluster_founders_file) }}"
xpd_is_founder: "{{ cluster_node in xpd_founders | split(',') | map('regex_replace', '=.*', '') | list }}"

# The founders are the cluster's initial members. If a founder's address has changed, the member list in its own xpd.yaml must have
# the new address. The other nodes learn the new address from that node.
xpd_founded_at: "{{ xpd_founders | split(',') | select('match', cluster_node ~ '=') | first | default('') | split('/') | first }}"
xpd_first_members: "{{ xpd_founders | replace(xpd_founded_at, cluster_entry | split('/') | first) if xpd_is_founder else cluster_entry }}"

# The option single-node creates an empty cluster whenever the data directory is empty, for example because a disk was not mounted.
# The option join therefore replaces it as soon as the cluster exists. The cluster's state keeps the single-node mode.
xpd_founded_alone: "{{ xpd_is_founder and ',' not in xpd_founders }}"
xpd_creates_single_node: "{{ xpd_founded_alone and cluster_hosts | length == 1 and xpd_identity.rc != 0 }}"

# The option standby-site affects only the first start, so it stays in xpd.yaml after a site switchover.
xpd_founded_as_standby: "{{ cluster_has_two_sites and cluster_standby_founders_file is file }}"

# The names of the sites that report the active role, as recorded by sites.yml.
xpd_active_sites: >-
  {{ ansible_play_hosts | map('extract', hostvars) | selectattr('xpd_site_status.role', 'eq', 'active')
  | map(attribute='cluster_site') | unique | list }}

xpd_keys_file: {path: /etc/xpd/keys, owner: postgres, group: postgres}
