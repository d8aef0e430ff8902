terraform {
  required_version = ">= 1.6"

  required_providers {
    aws = {
      source  = "hashicorp/aws"
      version = ">= 5.0, < 7.0"
    }
  }
}

variable "vpc_id" {
  description = "VPC for the nodes."
  type        = string
}

variable "subnet_ids" {
  description = "One subnet of the VPC in each of three availability zones: { eu-central-1a = \"subnet-…\", … }."
  type        = map(string)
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

variable "shops" {
  description = "Networks from which applications call the API."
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
  description = "New instance types for existing nodes, by node name. Each change restarts the host, so add one node at a time."
  type        = map(string)
  default     = {}
}

variable "backup_bucket" {
  description = "Name of the S3 bucket to create for backups. If empty, no bucket is created."
  type        = string
  default     = ""
}

variable "backup_lock_days" {
  description = "Object Lock retention of the backup bucket: the number of days for which nobody can destroy an object version. 0 disables the lock."
  type        = number
  default     = 0
}

module "topology" {
  source     = "../../modules/topology"
  data_nodes = var.data_nodes
  successors = var.successors
  zones      = sort(keys(var.subnet_ids))
}

module "hosts" {
  source     = "../../modules/aws"
  name       = "shop"
  nodes      = module.topology.nodes
  vpc_id     = var.vpc_id
  subnet_ids = var.subnet_ids
  ssh_keys   = [trimspace(file(pathexpand(var.ssh_key_file)))]
  operators  = var.operators
  resized    = var.resized
  shops      = var.shops

  backup_bucket    = var.backup_bucket
  backup_lock_days = var.backup_lock_days
}

module "inventory" {
  source       = "../../modules/inventory"
  cluster_name = "shop"
  nodes        = module.topology.nodes
  hosts        = module.hosts.hosts
  user         = "admin"

  vars = {
    backups_repositories = module.hosts.backups_repositories
    certificates_names   = [module.hosts.api]
    firewall_health      = [for s in values(data.aws_subnet.node) : s.cidr_block]
  }
}

data "aws_subnet" "node" {
  for_each = var.subnet_ids
  id       = each.value
}

output "inventory" {
  description = "The Ansible inventory. Save it with: terraform output -raw inventory > hosts.yml"
  value       = module.inventory.yaml
}

output "api" {
  description = "DNS name of the load balancer. Applications reach the API at https://NAME."
  value       = module.hosts.api
}
