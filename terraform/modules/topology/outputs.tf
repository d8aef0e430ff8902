output "nodes" {
  description = "Every node by its name: its zone, whether it is a witness, whether it has a successor, and its tags as xpd takes them."
  value       = local.nodes

  precondition {
    condition     = length(distinct([for name in concat(local.names, values(var.successors)) : lower(name)])) == length(local.names) + length(var.successors)
    error_message = "Two nodes have one name: ${join(", ", concat(local.names, values(var.successors)))}."
  }

  precondition {
    condition     = length(setsubtract(keys(var.successors), local.names)) == 0
    error_message = "successors names a node that is not there. Once the successor stands in the list, take its entry out."
  }

  precondition {
    condition     = length(setsubtract(keys(var.zone_of), keys(local.place))) == 0
    error_message = "zone_of names a node that is not there."
  }

  precondition {
    condition     = length(local.names) % 2 == 1
    error_message = "${length(local.names)} voters survive no more losses than ${length(local.names) - 1}: add a data node or a witness. To replace a node, name its successor in successors."
  }
}
