---
argument_specs:
  main:
    short_description: Validates the inventory, and provides the cluster variables that all other roles use
    options:
      cluster_name:
        description: Name of the cluster. The name appears in the certificates, and you must type it to destroy the cluster.
        type: str
        default: xpd
      cluster_single_node:
        description: Allows a new cluster of one host, which has no redundancy and no failover. Ignored once the cluster exists.
        type: bool
        default: false
      cluster_node:
        description: Name of this node. The name of a removed node cannot be reused. The default is the inventory host name, up to the first dot.
        type: str
      cluster_address:
        description: Address at which other nodes and applications reach this node. The default is ansible_host.
        type: str
      cluster_tags:
        description: "Tags of this node: witness, zone=NAME, priority=NUMBER, nofailover, nosync."
        type: list
        elements: str
        default: []
      cluster_site:
        description: Name of this node's site. For a cluster with a standby site, set it in the inventory for every host of both sites.
        type: str
        default: ""
      cluster_http_port:
        description: Port of the API.
        type: int
        default: 8300
      cluster_raft_port:
        description: Port of Raft, the protocol by which the nodes agree on the primary.
        type: int
        default: 8400
      cluster_postgres_port:
        description: Port of PostgreSQL. Debian's default PostgreSQL cluster uses 5432.
        type: int
        default: 5433
      cluster_endpoint_networks:
        description: The IP addresses and networks that may use the primary, standby and pooled endpoints. An empty list disables the endpoints.
        type: list
        elements: str
        default: []
      cluster_endpoint_port:
        description: The port of the primary endpoint. The standby and pooled endpoints use the next two ports.
        type: int
        default: 6433
      cluster_folder:
        description: >-
          Directory on the control node that holds the CA's private key, the cluster secret, the tokens and the certificates. Protect the
          directory and keep a copy.
        type: path
  named:
    short_description: Fails unless the user typed the cluster's name
    options:
      cluster_typed:
        description: The name that the user typed as confirmation.
        type: str
        required: true
