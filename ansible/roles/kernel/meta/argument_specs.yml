---
argument_specs:
  main:
    short_description: Applies kernel settings for PostgreSQL, except in containers, which share the kernel of their host
    options:
      kernel_settings:
        description: Kernel settings (sysctl) that add to or override the role's defaults. pgctl tune --format ansible prints recommended values.
        type: dict
        default: {}
      kernel_huge_pages:
        description: The mode of transparent huge pages. Huge pages that the kernel creates on its own can stall PostgreSQL.
        type: str
        default: madvise
        choices: [madvise, never, always]
