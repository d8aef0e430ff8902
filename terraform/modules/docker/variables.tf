variable "name" {
  description = "Prefix for the names of the containers, and name of their network."
  type        = string
}

variable "nodes" {
  description = "The hosts to create, as returned by the topology module."
  type        = map(any)
}

variable "image" {
  description = "Image with systemd and sshd, as simulation/hosts/image/build.sh builds it."
  type        = string
}

variable "ssh_key" {
  description = "SSH public key that may log in as root."
  type        = string
}

variable "subnet" {
  description = "Subnet of the hosts. Nothing else on this machine may use the subnet."
  type        = string
  default     = "10.213.0.0/24"
}
