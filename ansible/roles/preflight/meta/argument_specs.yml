---
argument_specs:
  main:
    short_description: Refuses hosts on which the cluster would not work, and changes nothing
    options:
      preflight_min_free_gib:
        description: Least space that must be free for PostgreSQL's data.
        type: int
        default: 5
      preflight_even:
        description: Take an even number of voters. It survives no more losses than one node less.
        type: bool
        default: false
  reach:
    short_description: Puts each host into the group xpd_present or, if it is a dead one of a cluster, xpd_absent
    options: {}
