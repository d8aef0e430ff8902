---
argument_specs:
  main:
    short_description: Installs PostgreSQL without a cluster of its own, and keeps unattended updates from restarting xpd
    options:
      postgresql_version:
        description: The major version of a new cluster. Empty, that of the data on any host, or else the one that the oldest Debian among them has.
        type: raw
        default: ""
      postgresql_beside:
        description: A major version to install as well, for pgctl upgrade. The cluster goes on with that of its data.
        type: raw
        default: ""
