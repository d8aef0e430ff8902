run "three_nodes_in_three_zones" {
  command = plan

  variables {
    zones = ["a", "b", "c"]
  }

  assert {
    condition     = join(" ", [for name, n in output.nodes : "${name}:${join("/", n.tags)}"]) == "n1:zone=a n2:zone=b n3:zone=c"
    error_message = "Want one node in each zone."
  }
}

run "the_witness_gets_the_third_zone" {
  command = plan

  variables {
    zones      = ["a", "b", "c"]
    data_nodes = ["n1", "n2"]
    witnesses  = ["w1"]
  }

  assert {
    condition     = join(" ", output.nodes["w1"].tags) == "witness zone=c"
    error_message = "Want the witness in the zone without a data node."
  }
}

run "successor_is_created_in_the_old_zone" {
  command = plan

  variables {
    zones      = ["a", "b", "c"]
    successors = { n2 = "n4" }
  }

  assert {
    condition     = join(" ", [for name, n in output.nodes : "${name}:${n.zone}:${n.leaving}"]) == "n1:a:false n2:b:true n3:c:false n4:b:false"
    error_message = "Want four nodes, n4 in the zone of n2, and n2 leaving."
  }
}

run "successor_keeps_the_zone" {
  command = plan

  variables {
    zones      = ["a", "b", "c"]
    data_nodes = ["n1", "n4", "n3"]
  }

  assert {
    condition     = join(" ", [for name, n in output.nodes : "${name}:${n.zone}"]) == "n1:a n3:c n4:b"
    error_message = "Want n4 in the zone of n2, and the other nodes in their previous zones."
  }

  assert {
    condition     = alltrue([for name, n in output.nodes : n == run.successor_is_created_in_the_old_zone.nodes[name]])
    error_message = "Want the removal of n2 to be the only change."
  }
}

run "witness_is_replaced_in_another_zone" {
  command = plan

  variables {
    zones      = ["a", "b", "c"]
    data_nodes = ["n1", "n2"]
    witnesses  = ["w1"]
    successors = { w1 = "w2" }
    zone_of    = { w2 = "d" }
  }

  assert {
    condition     = join(" ", output.nodes["w2"].tags) == "witness zone=d"
    error_message = "Want the new witness in the zone from zone_of."
  }
}

run "rejects_successor_of_unknown_node" {
  command = plan

  variables {
    successors = { n9 = "n4" }
  }

  expect_failures = [output.nodes]
}

run "rejects_existing_node_as_successor" {
  command = plan

  variables {
    successors = { n2 = "n3" }
  }

  expect_failures = [output.nodes]
}

run "rejects_even_number_of_voters" {
  command = plan

  variables {
    data_nodes = ["n1", "n2", "n3", "n4"]
  }

  expect_failures = [output.nodes]
}

run "rejects_two_zones" {
  command = plan

  variables {
    zones = ["a", "b"]
  }

  expect_failures = [var.zones]
}

run "rejects_duplicate_name" {
  command = plan

  variables {
    data_nodes = ["n1", "n2", "n2"]
  }

  expect_failures = [output.nodes]
}

run "single_node_is_unchanged_by_growth" {
  command = plan

  variables {
    zones      = ["a", "b", "c"]
    data_nodes = ["n1"]
  }

  assert {
    condition     = output.nodes["n1"] == run.three_nodes_in_three_zones.nodes["n1"]
    error_message = "Want n1 to be the same alone and as one of three nodes."
  }
}
