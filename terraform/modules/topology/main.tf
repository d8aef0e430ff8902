locals {
  names = concat(var.data_nodes, var.witnesses)

  # A successor stands in its predecessor's place already, so that nothing changes when it is written there.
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
