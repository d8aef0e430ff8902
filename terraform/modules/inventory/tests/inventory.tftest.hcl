variables {
  cluster_name = "shop"
  nodes = {
    n1 = { zone = "a", witness = false, tags = ["zone=a"] }
    w1 = { zone = "", witness = true, tags = ["witness"] }
  }
  hosts = {
    n1 = { private = "10.0.0.1", public = "192.0.2.1", disk = "/dev/disk/by-id/data-1" }
    w1 = { private = "10.0.0.2" }
  }
}

run "hosts_with_their_addresses" {
  command = plan

  variables {
    vars = { xpd_settings = { work_mem = "64MB" } }
  }

  assert {
    condition = yamldecode(output.yaml).xpd.hosts == {
      n1 = {
        ansible_host = "192.0.2.1", cluster_address = "10.0.0.1", cluster_tags = ["zone=a"]
        disks_format = "/dev/disk/by-id/data-1", disks_data = "LABEL=xpd-data"
      }
      w1 = { ansible_host = "10.0.0.2", cluster_address = "10.0.0.2", cluster_tags = ["witness"] }
    }
    error_message = "Want the public address as ansible_host, and the private address as cluster_address."
  }

  assert {
    condition     = yamldecode(output.yaml).xpd.vars.xpd_settings.work_mem == "64MB" && yamldecode(output.yaml).xpd.vars.cluster_name == "shop"
    error_message = "Want the variables of the cluster."
  }

  assert {
    condition     = !contains(keys(yamldecode(output.yaml)), "monitoring")
    error_message = "Want no monitoring group without monitoring hosts."
  }
}

run "prometheus" {
  command = plan

  variables {
    monitoring = { m1 = "10.0.0.9" }
  }

  assert {
    condition     = yamldecode(output.yaml).monitoring.hosts.m1.ansible_host == "10.0.0.9"
    error_message = "Want the Prometheus host in the monitoring group."
  }
}

run "one_host_is_a_single_node" {
  command = plan

  variables {
    nodes = { n1 = { zone = "", witness = false, tags = [] } }
  }

  assert {
    condition     = yamldecode(output.yaml).xpd.vars.cluster_single_node == true
    error_message = "Want cluster_single_node for one host."
  }
}
