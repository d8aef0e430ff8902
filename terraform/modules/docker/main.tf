locals {
  # The address is derived from the host's name, so that it does not change when other hosts are added or removed.
  address = { for name in keys(var.nodes) : name => cidrhost(var.subnet, (startswith(name, "w") ? 100 : 10) + tonumber(regex("[0-9]+$", name))) }
}

resource "docker_network" "this" {
  name = var.name

  ipam_config {
    subnet = var.subnet
  }
}

resource "docker_container" "node" {
  for_each = var.nodes

  name          = "${var.name}-${each.key}"
  hostname      = each.key
  image         = var.image
  restart       = "unless-stopped"
  stop_signal   = "SIGRTMIN+3"
  stop_timeout  = 60
  security_opts = ["seccomp=unconfined"]

  # systemd needs CAP_SYS_ADMIN to mount its cgroups, and the firewall needs CAP_NET_ADMIN to load its rules.
  capabilities {
    add = ["CAP_SYS_ADMIN", "CAP_NET_ADMIN"]
  }

  networks_advanced {
    name         = docker_network.this.name
    ipv4_address = local.address[each.key]
  }

  upload {
    file        = "/root/.ssh/authorized_keys"
    content     = "${trimspace(var.ssh_key)}\n"
    permissions = "0600"
  }
}
