---
# The hosts that are known to have no database. An unreachable host may have a database.
certificates_empty_hosts: >-
  {{ groups['xpd'] | zip(groups['xpd'] | map('extract', hostvars) | map(attribute='certificates_begun.rc', default=0))
  | rejectattr(1, 'eq', 0) | map('first') | list }}
certificates_site_is_new: "{{ cluster_hosts is subset(certificates_empty_hosts) }}"
