variables {
  hostname = "n1"
  ssh_keys = ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAA"]
}

run "valid_host" {
  command = plan

  assert {
    condition     = startswith(output.user_data, "#cloud-config\n") && yamldecode(output.user_data).hostname == "n1"
    error_message = "Want the #cloud-config header and the host name."
  }
}

run "rejects_empty_key_list" {
  command = plan

  variables {
    ssh_keys = []
  }

  expect_failures = [var.ssh_keys]
}

run "rejects_private_key" {
  command = plan

  variables {
    ssh_keys = ["-----BEGIN OPENSSH PRIVATE KEY-----"]
  }

  expect_failures = [var.ssh_keys]
}
