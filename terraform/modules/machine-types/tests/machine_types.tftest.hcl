run "initial_types" {
  variables {
    first = { n1 = "small", n2 = "small" }
  }
}

run "changed_type_applies_only_to_new_nodes" {
  command = plan

  variables {
    first = { n1 = "large", n2 = "large", n3 = "large" }
  }

  assert {
    condition     = output.types == { n1 = "small", n2 = "small", n3 = "large" }
    error_message = "Want existing nodes to keep their type."
  }
}

run "resizes_one_node" {
  command = plan

  variables {
    first   = { n1 = "large", n2 = "large" }
    resized = { n2 = "large" }
  }

  assert {
    condition     = output.types == { n1 = "small", n2 = "large" }
    error_message = "Want only n2 to change its type."
  }
}

run "rejects_unknown_node" {
  command = plan

  variables {
    first   = { n1 = "small", n2 = "small" }
    resized = { m2 = "large" }
  }

  expect_failures = [output.types]
}
