---
argument_specs:
  main:
    short_description: Mounts a dedicated filesystem for PostgreSQL's data at /var/lib/xpd
    options:
      disks_data:
        description: The filesystem to mount, as LABEL=… or UUID=…. If empty, the data is stored on the filesystem of /var/lib.
        type: str
        default: ""
      disks_format:
        description: >-
          The disk on which to create the filesystem, as a stable path such as /dev/disk/by-id/…. The disk must be empty, and disks_data
          must give the label for the new filesystem.
        type: str
        default: ""
      disks_fstype:
        description: Filesystem type.
        type: str
        default: ext4
        choices: [ext4, xfs]
      disks_options:
        description: Mount options.
        type: str
        default: noatime
