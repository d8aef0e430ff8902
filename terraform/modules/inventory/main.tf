locals {
  hosts = { for name, node in var.nodes : name => merge(
    {
      ansible_host    = coalesce(var.hosts[name].public, var.hosts[name].private)
      cluster_address = var.hosts[name].private
    },
    length(node.tags) == 0 ? {} : { cluster_tags = node.tags },
    var.hosts[name].disk == null ? {} : { disks_format = var.hosts[name].disk, disks_data = "LABEL=xpd-data" },
  ) }

  single_node = length(var.nodes) == 1 ? { cluster_single_node = true } : {}

  inventory = merge(
    {
      xpd = {
        vars  = merge({ ansible_user = var.user, cluster_name = var.cluster_name }, local.single_node, var.vars)
        hosts = local.hosts
      }
    },
    length(var.monitoring) == 0 ? {} : {
      monitoring = {
        vars  = { ansible_user = var.user }
        hosts = { for name, address in var.monitoring : name => { ansible_host = address } }
      }
    },
  )
}
