terraform {
  required_version = ">= 1.6"

  required_providers {
    hcloud = {
      source  = "hetznercloud/hcloud"
      version = ">= 1.63, < 2.0"
    }
  }
}

variable "ssh_key_file" {
  description = "Path of the SSH public key that may log in to the hosts."
  type        = string
  default     = "~/.ssh/id_ed25519.pub"
}

variable "operators" {
  description = "Networks from which you log in, such as [\"192.0.2.7/32\"]."
  type        = list(string)
}

variable "data_nodes" {
  description = "Names of the nodes with PostgreSQL."
  type        = list(string)
  default     = ["n1", "n2", "n3"]
}

variable "successors" {
  description = "Nodes that are being replaced, as a map from the old name to the new name: { n2 = \"n4\" }."
  type        = map(string)
  default     = {}
}

variable "resized" {
  description = "New server types for existing nodes, by node name. Each change restarts the host, so add one node at a time."
  type        = map(string)
  default     = {}
}

module "topology" {
  source     = "../../modules/topology"
  data_nodes = var.data_nodes
  successors = var.successors
  zones      = ["fsn1", "nbg1", "hel1"]
}

module "hosts" {
  source    = "../../modules/hetzner"
  name      = "shop"
  nodes     = module.topology.nodes
  ssh_keys  = [trimspace(file(pathexpand(var.ssh_key_file)))]
  operators = var.operators
  resized   = var.resized
}

module "inventory" {
  source       = "../../modules/inventory"
  cluster_name = "shop"
  nodes        = module.topology.nodes
  hosts        = module.hosts.hosts

  vars = {
    certificates_names = compact([module.hosts.api])
    firewall_health    = ["10.0.0.0/24"]
  }
}

output "inventory" {
  description = "The Ansible inventory. Save it with: terraform output -raw inventory > hosts.yml"
  value       = module.inventory.yaml
}

output "api" {
  description = "IP address of the load balancer. Applications reach the API at https://ADDRESS."
  value       = module.hosts.api
}
