variable "name" {
  description = "Beginning of the names of all that is made."
  type        = string
}

variable "nodes" {
  description = "The nodes, as the module topology returns them; their zones are Hetzner's locations, such as fsn1."
  type        = map(object({ zone = string, witness = bool, tags = list(string) }))
}

variable "ssh_keys" {
  description = "Public keys that may log in as root."
  type        = list(string)
}

variable "server_type" {
  description = "Type of the servers with PostgreSQL that are made from now on."
  type        = string
  default     = "ccx23"
}

variable "witness_type" {
  description = "Type of the witnesses' servers."
  type        = string
  default     = "cx23"
}

variable "resized" {
  description = "Other types for nodes that exist, by their names. Each restarts: add one at a time."
  type        = map(string)
  default     = {}
}

variable "data_gb" {
  description = "Size of the volume for PostgreSQL's data."
  type        = number
  default     = 100
}

variable "network_zone" {
  description = "Network zone of all locations."
  type        = string
  default     = "eu-central"
}

variable "network" {
  description = "Private network of the nodes."
  type        = string
  default     = "10.0.0.0/24"
}

variable "operators" {
  description = "Networks from which people log in and run Ansible and pgctl."
  type        = list(string)

  validation {
    condition     = length(var.operators) > 0 && alltrue([for net in var.operators : can(cidrhost(net, 0)) && try(tonumber(split("/", net)[1]) >= 8, false)])
    error_message = "Want your own networks, such as [\"192.0.2.7/32\"], none wider than /8: ssh and the API are opened to them."
  }
}

variable "load_balancer_type" {
  description = "Type of the load balancer for the API; empty for none."
  type        = string
  default     = "lb11"
}
