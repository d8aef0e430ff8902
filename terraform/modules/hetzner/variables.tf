variable "name" {
  description = "Prefix for the names of all created resources."
  type        = string
}

variable "nodes" {
  description = "The nodes, as returned by the topology module. Zones are Hetzner locations, such as fsn1."
  type        = map(object({ zone = string, witness = bool, tags = list(string) }))
}

variable "ssh_keys" {
  description = "SSH public keys that may log in as root."
  type        = list(string)
}

variable "server_type" {
  description = "Server type of new nodes with PostgreSQL. Existing nodes keep their type; use resized to change it."
  type        = string
  default     = "ccx23"
}

variable "witness_type" {
  description = "Server type of new witnesses."
  type        = string
  default     = "cx23"
}

variable "resized" {
  description = "New server types for existing nodes, by node name. Each change restarts the host, so add one node at a time."
  type        = map(string)
  default     = {}
}

variable "data_gb" {
  description = "Size of the volume for PostgreSQL's data, in GB."
  type        = number
  default     = 100
}

variable "network_zone" {
  description = "The Hetzner network zone that contains all locations of the nodes."
  type        = string
  default     = "eu-central"
}

variable "network" {
  description = "Private network of the nodes."
  type        = string
  default     = "10.0.0.0/24"
}

variable "operators" {
  description = "Networks from which operators log in and run Ansible and pgctl."
  type        = list(string)

  validation {
    condition     = length(var.operators) > 0 && alltrue([for net in var.operators : can(cidrhost(net, 0)) && try(tonumber(split("/", net)[1]) >= 8, false)])
    error_message = "The variable operators must list your own networks, such as [\"192.0.2.7/32\"], none wider than /8, because they get access to SSH and the API."
  }
}

variable "load_balancer_type" {
  description = "Type of the load balancer for the API. If empty, no load balancer is created."
  type        = string
  default     = "lb11"
}
