locals {
  # Only the prerequisites of Ansible. Ansible does everything else, including the disks, because it formats only empty disks.
  config = {
    hostname            = var.hostname
    ssh_authorized_keys = var.ssh_keys
    package_update      = true
    packages            = ["python3", "python3-apt"]
  }
}
