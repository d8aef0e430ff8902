variable "name" {
  description = "Beginning of the names of containers and network."
  type        = string
}

variable "nodes" {
  description = "The hosts to make; the module topology returns them."
  type        = map(any)
}

variable "image" {
  description = "Image with systemd and sshd, as simulation/hosts/image/build.sh builds it."
  type        = string
}

variable "ssh_key" {
  description = "Public key that may log in as root."
  type        = string
}

variable "subnet" {
  description = "Network of the hosts, which nothing else on this machine uses."
  type        = string
  default     = "10.213.0.0/24"
}
