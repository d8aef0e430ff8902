---
argument_specs:
  main:
    short_description: Installs PostgreSQL without Debian's default cluster, and prevents unattended upgrades from restarting xpd
    options:
      postgresql_version:
        description: >-
          The major version for a new cluster. If empty, the role uses the version of existing data on any host, or else the version in the
          oldest Debian release among the hosts.
        type: raw
        default: ""
      postgresql_beside:
        description: An additional major version to install, for pgctl upgrade. The cluster keeps running the version of its data.
        type: raw
        default: ""
