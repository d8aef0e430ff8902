---
argument_specs:
  main:
    short_description: Installs xpd, writes its configuration and starts it
    options:
      xpd_package:
        description: >-
          Path, on the control node, of the Debian package that make package builds. The path may contain * for the version and the
          architecture.
        type: str
      xpd_health_port:
        description: The health port for load balancers and Prometheus, which uses plain HTTP and needs no token. 0 disables the port.
        type: int
        default: 8301
      xpd_flags:
        description: Additional flags of xpd run, by name. The role writes them to xpd.yaml.
        type: dict
        default: {}
      xpd_keys:
        description: >-
          Credentials for external systems by name, such as slack.url, for the credentials file /etc/xpd/keys. Keep them in Ansible Vault.
          Other entries stay in the file, including a credential that you remove from this variable.
        type: raw # not dict, because Ansible's type error would print the secret value
        default: {}
      xpd_oidc_issuer:
        description: >-
          Issuer URL of the OpenID Connect provider at which console users sign in. Empty disables single sign-on. Put the client secret in
          xpd_keys, as oidc.client-secret.
        type: str
        default: ""
      xpd_oidc_client_id:
        description: Client ID of xpd at the provider. Required with xpd_oidc_issuer.
        type: str
        default: ""
      xpd_oidc_roles:
        description: The list of roles of each group, by the group's name.
        type: dict
        default: {}
      xpd_oidc_console_url:
        description: Address of the load balancer through which browsers reach the console. Empty if browsers connect to the nodes.
        type: str
        default: ""
      xpd_oidc_ca_file:
        description: Path, on the control node, of the private CA that issued the provider's TLS certificate.
        type: str
        default: ""
      xpd_settings:
        description: >-
          PostgreSQL settings for the whole cluster, as for pgctl settings set. A new cluster rejects settings that run commands or load
          libraries, such as archive_command. Put such settings under pg-setting in xpd_flags.
        type: dict
        default: {}
  keys:
    short_description: Writes xpd_keys to the host's credentials file
    options: {}
  configure:
    short_description: Writes xpd.yaml
    options: {}
  restart:
    short_description: Restarts xpd if its configuration changed after it started, and waits until the cluster is healthy
    options: {}
  upgrade:
    short_description: Installs the package over the installed version, and waits until the cluster is healthy
    options: {}
  join:
    short_description: Adds a running node to the cluster
    options: {}
  cluster:
    short_description: Waits for the cluster, and applies xpd_settings
    options: {}
  single:
    short_description: Replaces the option single-node with join, if the host is the only node of its site
    options: {}
  sites:
    short_description: Sorts the hosts into the groups xpd_active_site and xpd_standby_site
    options: {}
  pair:
    short_description: Adds the host's site to the active site as its standby site. Requires sites, and cluster in the active site
    options: {}
  leave:
    short_description: Removes xpd, its data and its firewall rules from a host
    options: {}
  remove:
    short_description: Removes or replaces a running or dead node, by running pgctl on the current host
    options:
      xpd_leaver:
        description: Name of the node to remove.
        type: str
        required: true
      xpd_successor:
        description: The replacement node, in the format of pgctl node replace. If empty, the node is removed without a replacement.
        type: str
        required: true
  primary:
    short_description: Sets xpd_is_primary to whether this node is the primary, and xpd_in_standby_site to whether its site is a standby site
    options: {}
  well:
    short_description: Waits until the cluster is healthy
    options: {}
  minor:
    short_description: Upgrades PostgreSQL to the latest minor version
    options: {}
  apply:
    short_description: Runs pgctl apply with a file of the control machine
    options:
      xpd_apply_file:
        type: str
        required: true
        description: The path of the file.
      xpd_allow_drop:
        type: bool
        description: Whether to drop the objects whose state is absent.
  tune:
    short_description: Shows the recommendations of pgctl tune, and optionally applies them
    options:
      xpd_apply:
        description: Whether to apply the recommended PostgreSQL settings.
        type: bool
        default: false
  report:
    short_description: Shows the output of pgctl status and pgctl doctor
    options: {}
  show:
    short_description: Shows the output of pgctl status
    options: {}
