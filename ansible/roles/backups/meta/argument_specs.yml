---
argument_specs:
  main:
    short_description: Installs pgBackRest and writes the backup credentials to the host
    options:
      backups_repositories:
        description: One or two backup repositories, in the format of pgctl backup set --repository. An empty list leaves the backup plan unchanged.
        type: list
        elements: str
        default: []
      backups_keys:
        description: >-
          Credentials by name, such as s3.id and s3.secret. Keep them in Ansible Vault. Unless they include backup-passphrase, the role
          generates a passphrase and stores it in cluster_folder.
        type: dict
        default: {}
      backups_ca:
        description: >-
          Path, on the control node, of the CA certificate that signed the repository endpoint's certificate. Leave empty if the hosts
          already trust that CA.
        type: str
        default: ""
      backups_flags:
        description: Additional flags for pgctl backup set, such as [--keep-days=14].
        type: list
        elements: str
        default: []
  plan:
    short_description: Configures the cluster's backup plan, and saves the recovery bundle (kit.tar) in cluster_folder
    options: {}
  restore:
    short_description: Restores a backup on the first data node, before xpd starts for the first time
    options:
      restore_as:
        description: Use successor if the old cluster is permanently gone, or copy if the old cluster may still be running.
        type: str
        required: true
        choices: [successor, copy]
      restore_at:
        description: The point in time to restore. The default is the latest possible time.
        type: str
