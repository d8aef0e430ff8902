---
argument_specs:
  main:
    short_description: Makes what nodes and people know each other by, on the machine that runs Ansible, and gives each host its part
    options:
      certificates_program:
        description: The program xpd on the machine that runs Ansible. Otherwise bin/xpd of the checkout, or the installed one.
        type: str
      certificates_names:
        description: Other names that nodes are reached by, such as a load balancer's; NAME=HOST for those of one node.
        type: list
        elements: str
        default: []
      certificates_days:
        description: Life of a node's certificate. Each run of deploy renews what ends soon.
        type: int
        default: 365
      certificates_tokens:
        description: >-
          Services and people, each with the roles that they need (see docs/operations/security.md). The token of each is in a
          file of its own in cluster_folder, and the one of the operator as well.
        type: list
        elements: dict
        options:
          name:
            description: What the history calls them.
            type: str
            required: true
          roles:
            description: What they may do.
            type: list
            elements: str
            required: true
  metrics:
    short_description: Makes a token for Prometheus, once every host has an xpd that knows its role
    options: {}
  renew:
    short_description: Renews certificates or the authority, and waits until each xpd has taken them
    options:
      certificates_how:
        description: What xpd certs is to do.
        type: str
        required: true
        choices: [--renew, --rotate-ca, --drop-old-ca]
  secret:
    short_description: Replaces the secret that the nodes share, with every xpd stopped for a moment
    options: {}
