variable "first" {
  description = "For each node the type of machine that it gets when it is made."
  type        = map(string)
}

variable "resized" {
  description = "Other types for nodes that exist."
  type        = map(string)
  default     = {}
}
