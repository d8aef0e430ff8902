output "types" {
  description = "The type of each node's machine."
  value       = { for name, first in terraform_data.first : name => lookup(var.resized, name, first.input) }

  precondition {
    condition     = length(setsubtract(keys(var.resized), keys(var.first))) == 0
    error_message = "resized names a node that is not there."
  }
}
