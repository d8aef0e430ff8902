locals {
  names = concat(var.data_nodes, var.witnesses)

  # The list index of each node, which determines its zone. A successor (a replacement node) already gets the index of the node that
  # it replaces, so that nothing changes when its name is written into the list.
  place = merge(
    { for name in distinct(local.names) : name => index(local.names, name) },
    { for old, new in var.successors : new => index(local.names, old) if contains(local.names, old) },
  )

  zone = { for name, i in local.place : name => lookup(var.zone_of, name, length(var.zones) == 0 ? "" : var.zones[i % length(var.zones)]) }

  nodes = { for name, i in local.place : name => {
    zone    = local.zone[name]
    witness = i >= length(var.data_nodes)
    leaving = contains(keys(var.successors), name)
    tags = concat(
      i >= length(var.data_nodes) ? ["witness"] : [],
      local.zone[name] == "" ? [] : ["zone=${local.zone[name]}"],
    )
  } }
}
