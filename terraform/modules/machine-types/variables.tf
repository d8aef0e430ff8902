variable "first" {
  description = "The initial machine type of each node, by node name. Later changes do not affect existing nodes."
  type        = map(string)
}

variable "resized" {
  description = "New machine types for existing nodes, by node name."
  type        = map(string)
  default     = {}
}
