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
  description = "Docker image of the hosts. simulation/hosts/image/build.sh builds the image and prints its name."
  type        = string
}

variable "ssh_key_file" {
  description = "Path of the SSH public key that may log in to the hosts."
  type        = string
  default     = "~/.ssh/id_ed25519.pub"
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

variable "spare" {
  description = "Names of additional hosts to create without adding them to the inventory."
  type        = list(string)
  default     = []
}

variable "name" {
  description = "Name of the lab and of its cluster."
  type        = string
  default     = "xpd-lab"
}

variable "subnet" {
  description = "Subnet of the hosts. Nothing else on this machine may use the subnet."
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
  description = "The Ansible inventory. Save it with: terraform output -raw inventory > hosts.yml"
  value       = module.inventory.yaml
}

output "addresses" {
  description = "IP address of each host, including the spare hosts."
  value       = { for name, host in module.hosts.hosts : name => host.private }
}
