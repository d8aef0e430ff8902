variable "name" {
  description = "Beginning of the names of all that is made."
  type        = string
}

variable "nodes" {
  description = "The nodes, as the module topology returns them; their zones are availability zones, such as eu-central-1a."
  type        = map(object({ zone = string, witness = bool, leaving = optional(bool, false), tags = list(string) }))
}

variable "vpc_id" {
  description = "VPC that they are in."
  type        = string
}

variable "subnet_ids" {
  description = "A subnet of it for each zone."
  type        = map(string)
}

variable "ssh_keys" {
  description = "Public keys that may log in as admin."
  type        = list(string)
}

variable "instance_type" {
  description = "Type of the instances with PostgreSQL that are made from now on."
  type        = string
  default     = "m7i.xlarge"
}

variable "witness_type" {
  description = "Type of the witnesses' instances."
  type        = string
  default     = "t3.micro"
}

variable "resized" {
  description = "Other types for nodes that exist, by their names. Each restarts: add one at a time."
  type        = map(string)
  default     = {}
}

variable "data_gb" {
  description = "Size of the volume for PostgreSQL's data and WAL."
  type        = number
  default     = 100
}

variable "data_iops" {
  description = "Operations a second of that volume."
  type        = number
  default     = 6000
}

variable "data_throughput" {
  description = "MiB a second of that volume."
  type        = number
  default     = 250
}

variable "operators" {
  description = "Networks from which people log in and run Ansible and pgctl."
  type        = list(string)

  validation {
    condition     = length(var.operators) > 0 && alltrue([for net in var.operators : can(cidrhost(net, 0)) && try(tonumber(split("/", net)[1]) >= 8, false)])
    error_message = "Want your own networks, such as [\"192.0.2.7/32\"], none wider than /8: ssh and the API are opened to them."
  }
}

variable "shops" {
  description = "Networks from which services call the API."
  type        = list(string)
}

variable "backup_bucket" {
  description = "Name of a bucket for backups, to be made; empty for none."
  type        = string
  default     = ""

  validation {
    condition     = !strcontains(var.backup_bucket, ".")
    error_message = "The name in backup_bucket must not contain a dot, because pgBackRest before 2.58 cannot use such a bucket. Use dashes instead."
  }
}

variable "backup_lock_days" {
  description = "The days for which nobody can destroy a version of an object; 0 for no lock. A deletion still hides the object from xpd. Use at least --keep-days plus --full-every. Set this before the bucket is created."
  type        = number
  default     = 0
}
