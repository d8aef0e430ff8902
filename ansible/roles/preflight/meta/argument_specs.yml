---
argument_specs:
  main:
    short_description: Checks that the hosts can run a cluster, without changing them
    options:
      preflight_min_free_gib:
        description: Minimum free disk space for PostgreSQL's data, in GiB.
        type: int
        default: 5
      preflight_even:
        description: Whether to allow an even number of voters. Such a cluster tolerates no more failures than a cluster with one node fewer.
        type: bool
        default: false
  reach:
    short_description: Puts unreachable hosts of an existing cluster into the group xpd_absent, and all other hosts into xpd_present
    options: {}
