variable "hostname" {
  description = "Name of the host."
  type        = string
}

variable "ssh_keys" {
  description = "SSH public keys that may log in to the host."
  type        = list(string)

  validation {
    condition     = length(var.ssh_keys) > 0 && alltrue([for key in var.ssh_keys : can(regex("^(ssh|ecdsa|sk)-", key))])
    error_message = "The variable ssh_keys must contain at least one key, and only SSH public keys, such as ssh-ed25519 AAAA…."
  }
}
