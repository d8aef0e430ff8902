terraform {
  required_version = ">= 1.6"

  required_providers {
    docker = {
      source  = "kreuzwerker/docker"
      version = ">= 3.0, < 5.0"
    }
  }
}

variable "image" {
  description = "Image of the hosts; simulation/hosts/image/build.sh builds it and prints its name."
  type        = string
}

variable "ssh_key_file" {
  description = "Public key that may log in."
  type        = string
  default     = "~/.ssh/id_ed25519.pub"
}

variable "data_nodes" {
  description = "Names of the nodes with PostgreSQL."
  type        = list(string)
  default     = ["n1", "n2", "n3"]
}

variable "successors" {
  description = "While nodes are replaced, the new name for each old one: { n2 = \"n4\" }."
  type        = map(string)
  default     = {}
}

variable "spare" {
  description = "Hosts that are made, but are not in the inventory yet."
  type        = list(string)
  default     = []
}

variable "name" {
  description = "Name of the lab and of its cluster."
  type        = string
  default     = "xpd-lab"
}

variable "subnet" {
  description = "Network of the hosts, which nothing else on this machine uses."
  type        = string
  default     = "10.213.0.0/24"
}

module "topology" {
  source     = "../../modules/topology"
  data_nodes = var.data_nodes
  successors = var.successors
}

module "hosts" {
  source  = "../../modules/docker"
  name    = var.name
  nodes   = merge(module.topology.nodes, { for name in var.spare : name => null })
  image   = var.image
  ssh_key = file(pathexpand(var.ssh_key_file))
  subnet  = var.subnet
}

module "inventory" {
  source       = "../../modules/inventory"
  cluster_name = var.name
  nodes        = module.topology.nodes
  hosts        = module.hosts.hosts
}

output "inventory" {
  description = "For ansible-playbook: terraform output -raw inventory > hosts.yml"
  value       = module.inventory.yaml
}

output "addresses" {
  description = "Where each host is, the spare ones too."
  value       = { for name, host in module.hosts.hosts : name => host.private }
}
