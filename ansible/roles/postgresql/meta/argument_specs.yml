---
argument_specs:
  main:
    short_description: Installs PostgreSQL without Debian's default cluster, and prevents unattended upgrades from restarting xpd
    options:
      postgresql_version:
        description: >-
          The major version for a new cluster. If empty, the role uses the version of existing data on any host, or else the oldest version
          that the hosts' distributions ship.
        type: raw
        default: ""
      postgresql_beside:
        description: An additional major version to install, for pgctl upgrade. The cluster keeps running the version of its data.
        type: raw
        default: ""
      postgresql_extensions:
        description: >-
          The extensions to install on every host, for each installed major version. An entry is pg_cron, postgis, vector, or the NAME of
          any Debian package postgresql-VERSION-NAME. Removing an entry uninstalls nothing.
        type: list
        elements: str
        default: []
