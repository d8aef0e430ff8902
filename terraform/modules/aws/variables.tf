variable "name" {
  description = "Prefix for the names of all created resources."
  type        = string
}

variable "nodes" {
  description = "The nodes, as returned by the topology module. Zones are availability zones, such as eu-central-1a."
  type        = map(object({ zone = string, witness = bool, leaving = optional(bool, false), tags = list(string) }))
}

variable "vpc_id" {
  description = "ID of the VPC for the nodes."
  type        = string
}

variable "subnet_ids" {
  description = "ID of one subnet of the VPC for each availability zone."
  type        = map(string)
}

variable "ssh_keys" {
  description = "SSH public keys that may log in as admin."
  type        = list(string)
}

variable "instance_type" {
  description = "Instance type of new nodes with PostgreSQL. Existing nodes keep their type; use resized to change it."
  type        = string
  default     = "m7i.xlarge"
}

variable "witness_type" {
  description = "Instance type of new witnesses."
  type        = string
  default     = "t3.micro"
}

variable "resized" {
  description = "New instance types for existing nodes, by node name. Each change restarts the host, so add one node at a time."
  type        = map(string)
  default     = {}
}

variable "data_gb" {
  description = "Size of the volume for PostgreSQL's data and WAL, in GiB."
  type        = number
  default     = 100
}

variable "data_iops" {
  description = "Provisioned IOPS of the data volume."
  type        = number
  default     = 6000
}

variable "data_throughput" {
  description = "Provisioned throughput of the data volume, in MiB/s."
  type        = number
  default     = 250
}

variable "operators" {
  description = "Networks from which operators log in and run Ansible and pgctl."
  type        = list(string)

  validation {
    condition     = length(var.operators) > 0 && alltrue([for net in var.operators : can(cidrhost(net, 0)) && try(tonumber(split("/", net)[1]) >= 8, false)])
    error_message = "The variable operators must list your own networks, such as [\"192.0.2.7/32\"], none wider than /8, because they get access to SSH and the API."
  }
}

variable "shops" {
  description = "Networks from which applications call the API."
  type        = list(string)
}

variable "backup_bucket" {
  description = "Name of the S3 bucket to create for backups. If empty, no bucket is created."
  type        = string
  default     = ""

  validation {
    condition     = !strcontains(var.backup_bucket, ".")
    error_message = "The name in backup_bucket must not contain a dot, because pgBackRest before 2.58 cannot use such a bucket. Use dashes instead."
  }
}

variable "backup_lock_days" {
  description = "Object Lock retention: the number of days for which nobody can destroy an object version. 0 disables the lock. A deletion still hides the object from xpd. Use at least --keep-days plus --full-every. Set this before the bucket is created."
  type        = number
  default     = 0
}

variable "endpoint_networks" {
  description = "The IPv4 networks that may reach the PostgreSQL endpoints on ports 6433 to 6435. Ansible's cluster_endpoint_networks enables the endpoints."
  type        = list(string)
  default     = []
}
