output "nodes" {
  description = "Every node by name: its zone, whether it is a witness, whether it is being replaced (leaving), and its tags in xpd's format."
  value       = local.nodes

  precondition {
    condition     = length(distinct([for name in concat(local.names, values(var.successors)) : lower(name)])) == length(local.names) + length(var.successors)
    error_message = "Two nodes have the same name: ${join(", ", concat(local.names, values(var.successors)))}."
  }

  precondition {
    condition     = length(setsubtract(keys(var.successors), local.names)) == 0
    error_message = "The variable successors names an old node that is not in data_nodes or witnesses. After you put the new node into the list, remove its entry from successors."
  }

  precondition {
    condition     = length(setsubtract(keys(var.zone_of), keys(local.place))) == 0
    error_message = "The variable zone_of names a node that does not exist."
  }

  precondition {
    condition     = length(local.names) % 2 == 1
    error_message = "The cluster has an even number of voters: ${length(local.names)} voters tolerate no more failures than ${length(local.names) - 1}. Add a data node or a witness. To replace a node, use the variable successors."
  }
}
