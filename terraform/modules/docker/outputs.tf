output "hosts" {
  description = "The address of each host, for the inventory module."
  value       = { for name, c in docker_container.node : name => { private = local.address[name] } }
}
