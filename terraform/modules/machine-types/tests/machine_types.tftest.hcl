run "the_first_machines" {
  variables {
    first = { n1 = "small", n2 = "small" }
  }
}

run "a_larger_type_is_for_new_nodes" {
  command = plan

  variables {
    first = { n1 = "large", n2 = "large", n3 = "large" }
  }

  assert {
    condition     = output.types == { n1 = "small", n2 = "small", n3 = "large" }
    error_message = "Want no machine that exists restarted."
  }
}

run "one_node_grows" {
  command = plan

  variables {
    first   = { n1 = "large", n2 = "large" }
    resized = { n2 = "large" }
  }

  assert {
    condition     = output.types == { n1 = "small", n2 = "large" }
    error_message = "Want n2 restarted, and no other."
  }
}

run "a_misspelt_name" {
  command = plan

  variables {
    first   = { n1 = "small", n2 = "small" }
    resized = { m2 = "large" }
  }

  expect_failures = [output.types]
}
