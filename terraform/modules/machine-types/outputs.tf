output "types" {
  description = "The machine type of each node."
  value       = { for name, first in terraform_data.first : name => lookup(var.resized, name, first.input) }

  precondition {
    condition     = length(setsubtract(keys(var.resized), keys(var.first))) == 0
    error_message = "The variable resized names a node that does not exist."
  }
}
