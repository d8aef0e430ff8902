---
ancestor: null
releases:
  1.0.0:
    changes:
      release_summary: Deploys an xpd cluster on Debian hosts, with playbooks for later maintenance.
