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
    error_message = "Want the witness where no data are."
  }
}

run "a_successor_is_made_beside_the_old_node" {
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

run "a_successor_takes_the_zone" {
  command = plan

  variables {
    zones      = ["a", "b", "c"]
    data_nodes = ["n1", "n4", "n3"]
  }

  assert {
    condition     = join(" ", [for name, n in output.nodes : "${name}:${n.zone}"]) == "n1:a n3:c n4:b"
    error_message = "Want n4 in the zone of n2, and all others where they were."
  }

  assert {
    condition     = alltrue([for name, n in output.nodes : n == run.a_successor_is_made_beside_the_old_node.nodes[name]])
    error_message = "Want nothing to change but that n2 goes."
  }
}

run "a_witness_is_followed_by_one_in_another_zone" {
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
    error_message = "Want a witness in the zone that was named."
  }
}

run "a_successor_of_nobody" {
  command = plan

  variables {
    successors = { n9 = "n4" }
  }

  expect_failures = [output.nodes]
}

run "a_successor_that_is_there" {
  command = plan

  variables {
    successors = { n2 = "n3" }
  }

  expect_failures = [output.nodes]
}

run "an_even_number_of_voters" {
  command = plan

  variables {
    data_nodes = ["n1", "n2", "n3", "n4"]
  }

  expect_failures = [output.nodes]
}

run "two_zones" {
  command = plan

  variables {
    zones = ["a", "b"]
  }

  expect_failures = [var.zones]
}

run "one_name_twice" {
  command = plan

  variables {
    data_nodes = ["n1", "n2", "n2"]
  }

  expect_failures = [output.nodes]
}
