variable "cluster_name" {
  description = "Name of the cluster."
  type        = string
}

variable "nodes" {
  description = "The nodes, as returned by the topology module."
  type        = map(object({ zone = string, witness = bool, tags = list(string) }))
}

variable "hosts" {
  description = "The host of each node. private is the address for other nodes and applications. public is the address for Ansible, if it differs. disk is the stable path of an empty data disk, such as /dev/disk/by-id/…."
  type        = map(object({ private = string, public = optional(string), disk = optional(string) }))
}

variable "user" {
  description = "The user that Ansible logs in as. The user must be root or be allowed to use sudo."
  type        = string
  default     = "root"
}

variable "vars" {
  description = "Additional cluster-wide variables for the roles of the Ansible collection."
  type        = any
  default     = {}
}

variable "monitoring" {
  description = "The Prometheus hosts, as a map from name to address."
  type        = map(string)
  default     = {}
}
