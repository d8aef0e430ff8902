---
# The PostgreSQL versions of Debian 12, Debian 13 and Ubuntu 24.04.
postgresql_of_release: {"12": "15", "13": "17", "24": "16"}
postgresql_hosts: "{{ groups['xpd_present'] | map('extract', hostvars) | list }}"
postgresql_of_data: "{{ postgresql_hosts | map(attribute='postgresql_data.stdout', default='') | select | unique | list }}"
postgresql_of_hosts: >-
  {{ postgresql_hosts | selectattr('ansible_distribution_major_version', 'defined')
     | map(attribute='ansible_distribution_major_version') | map('extract', postgresql_of_release) | list }}
postgresql_major: "{{ postgresql_version | string or postgresql_of_data | first | default(postgresql_of_hosts | min) }}"
postgresql_own: "{{ postgresql_of_release[ansible_distribution_major_version] }}"
# Debian 13 can take PostgreSQL 15 from Debian 12. Any other missing version needs the PostgreSQL project's repository.
postgresql_from_debian_12: "{{ ansible_distribution_major_version == '13' and postgresql_major | int == 15 }}"
postgresql_untested: >-
  {{ postgresql_hosts | map(attribute='ansible_distribution', default='Debian') | reject('eq', 'Debian') | unique | list
     + (['PostgreSQL 16'] if postgresql_major | int == 16 else []) }}

# The extensions whose Debian package, postgresql-VERSION-NAME, has another name than the extension.
postgresql_package_names: {pg_cron: cron, postgis: postgis-3, vector: pgvector}
postgresql_extension_packages: >-
  {{ ['postgresql'] | product(
       [postgresql_major, postgresql_beside] | map('string') | select | unique,
       postgresql_extensions | select('in', postgresql_package_names) | map('extract', postgresql_package_names) | list
       + postgresql_extensions | reject('in', postgresql_package_names) | list
     ) | map('join', '-') | unique | list }}
