---
argument_specs:
  main:
    short_description: Creates the certificates, the cluster secret and the tokens on the control node, and distributes them to the hosts
    options:
      certificates_program:
        description: Path of the xpd binary on the control node. The default is bin/xpd in the checkout, or else the installed xpd.
        type: str
      certificates_names:
        description: >-
          Additional names for the node certificates, such as the name of a load balancer. Use NAME=HOST to add HOST only for the node NAME.
        type: list
        elements: str
        default: []
      certificates_days:
        description: Validity of a node certificate, in days. Each run of deploy.yml renews the certificates that expire soon.
        type: int
        default: 365
      certificates_tokens:
        description: >-
          API tokens to create for applications and users, each with its roles (see docs/operations/security.md). Each token, including the
          operator token, is saved in a separate file in cluster_folder.
        type: list
        elements: dict
        options:
          name:
            description: Name of the token, as shown in the history.
            type: str
            required: true
          roles:
            description: Roles that the token grants.
            type: list
            elements: str
            required: true
  metrics:
    short_description: Creates a token for Prometheus, if xpd on every host supports the token role metrics
    options: {}
  renew:
    short_description: Renews the certificates or the certificate authority (CA), and waits until every xpd has loaded the new files
    options:
      certificates_how:
        description: The flag for xpd certs. --renew renews the node certificates, --rotate-ca adds a new CA, and --drop-old-ca removes the old CA.
        type: str
        required: true
        choices: [--renew, --rotate-ca, --drop-old-ca]
  secret:
    short_description: Replaces the cluster secret, which briefly stops xpd on all hosts
    options: {}
