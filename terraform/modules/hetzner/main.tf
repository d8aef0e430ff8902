locals {
  data = { for name, node in var.nodes : name => node if !node.witness }
  # The address is derived from the host's name, so that it does not change when other hosts are added or removed.
  address = { for name, node in var.nodes : name => cidrhost(var.network, (node.witness ? 100 : 10) + tonumber(regex("[0-9]+$", name))) }
}

resource "hcloud_network" "this" {
  name     = var.name
  ip_range = var.network
}

resource "hcloud_network_subnet" "this" {
  network_id   = hcloud_network.this.id
  type         = "cloud"
  network_zone = var.network_zone
  ip_range     = var.network
}

# This firewall does not filter the private network. The Ansible role firewall filters that traffic on the hosts.
resource "hcloud_firewall" "this" {
  name = var.name

  rule {
    direction   = "in"
    protocol    = "tcp"
    port        = "22"
    source_ips  = var.operators
    description = "ssh"
  }

  rule {
    direction   = "in"
    protocol    = "tcp"
    port        = "8300"
    source_ips  = var.operators
    description = "API and pgctl"
  }

  rule {
    direction   = "in"
    protocol    = "icmp"
    source_ips  = ["0.0.0.0/0", "::/0"]
    description = "ping and path MTU"
  }
}

# Places the servers on different physical machines.
resource "hcloud_placement_group" "this" {
  name = var.name
  type = "spread"
}

# A server that is created without an SSH key of the project gets an expired password, which blocks non-interactive logins. A
# project rejects a duplicate key, so keys that the project already has are reused.
data "hcloud_ssh_keys" "project" {}

locals {
  keys        = { for key in var.ssh_keys : sha256(split(" ", key)[1]) => key }
  others_keys = { for key in data.hcloud_ssh_keys.project.ssh_keys : sha256(split(" ", key.public_key)[1]) => key.id if try(key.labels["cluster"], "") != var.name }
}

resource "hcloud_ssh_key" "this" {
  for_each = { for hash, key in local.keys : hash => key if !contains(keys(local.others_keys), hash) }

  name       = "${var.name}-${substr(each.key, 0, 8)}"
  public_key = each.value
  labels     = { cluster = var.name }
}

module "cloud_init" {
  source   = "../cloud-init"
  for_each = var.nodes

  hostname = each.key
  ssh_keys = var.ssh_keys
}

module "machines" {
  source = "../machine-types"

  first   = { for name, node in var.nodes : name => node.witness ? var.witness_type : var.server_type }
  resized = var.resized
}

resource "hcloud_server" "node" {
  for_each = var.nodes

  name               = "${var.name}-${each.key}"
  image              = "debian-12"
  server_type        = module.machines.types[each.key]
  location           = each.value.zone == "" ? null : each.value.zone
  placement_group_id = hcloud_placement_group.this.id
  firewall_ids       = [hcloud_firewall.this.id]
  ssh_keys           = [for hash in keys(local.keys) : contains(keys(local.others_keys), hash) ? tostring(local.others_keys[hash]) : hcloud_ssh_key.this[hash].id]
  user_data          = module.cloud_init[each.key].user_data
  labels             = { cluster = var.name, node = each.key }

  network {
    subnet_id = hcloud_network_subnet.this.id
    ip        = local.address[each.key]
    alias_ips = []
  }

  lifecycle {
    ignore_changes = [user_data, image, ssh_keys] # a change would replace a server that holds data
  }
}

resource "hcloud_volume" "data" {
  for_each = local.data

  name              = "${var.name}-${each.key}-data"
  size              = var.data_gb
  server_id         = hcloud_server.node[each.key].id
  delete_protection = true # protects against the web console and other tools; the Terraform provider lifts the protection

  lifecycle {
    prevent_destroy = true
  }
}

resource "hcloud_load_balancer" "api" {
  count = var.load_balancer_type == "" ? 0 : 1

  name               = var.name
  load_balancer_type = var.load_balancer_type
  network_zone       = var.network_zone
}

resource "hcloud_load_balancer_network" "api" {
  count = length(hcloud_load_balancer.api)

  load_balancer_id = hcloud_load_balancer.api[0].id
  subnet_id        = hcloud_network_subnet.this.id
}

resource "hcloud_load_balancer_target" "node" {
  for_each = length(hcloud_load_balancer.api) == 0 ? {} : local.data

  type             = "server"
  load_balancer_id = hcloud_load_balancer.api[0].id
  server_id        = hcloud_server.node[each.key].id
  use_private_ip   = true

  depends_on = [hcloud_load_balancer_network.api]
}

# xpd terminates TLS. A node receives requests while its readiness check passes.
resource "hcloud_load_balancer_service" "api" {
  count = length(hcloud_load_balancer.api)

  load_balancer_id = hcloud_load_balancer.api[0].id
  protocol         = "tcp"
  listen_port      = 443
  destination_port = 8300

  health_check {
    protocol = "http"
    port     = 8301
    interval = 3
    timeout  = 2
    retries  = 1

    http {
      path         = "/ready"
      status_codes = ["200"]
    }
  }
}
