---
argument_specs:
  main:
    short_description: Installs or upgrades xpd edge, writes its configuration and starts it
    options:
      edge_package:
        description: >-
          Path, on the control node, of the Debian package xpd-edge that make package builds. The path may contain * for the version and
          the architecture.
        type: str
      edge_servers:
        description: The addresses of the cluster's nodes, as HOST:PORT. The default is the hosts of the inventory group xpd.
        type: list
        elements: str
      edge_ca_file:
        description: Path, on the control node, of the cluster's CA certificate. The default is the certificate that deploy.yml has created.
        type: str
      edge_token_file:
        description: >-
          Path, on the control node, of a file with the edge's token, which needs the roles assign and ingest. The default is the token
          named edge in certificates_tokens.
        type: str
      edge_flags:
        description: Additional flags of xpd edge, by name. The role writes them to edge.yaml.
        type: dict
        default: {}
