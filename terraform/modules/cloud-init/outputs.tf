output "user_data" {
  description = "The cloud-init configuration, for the user data of a cloud host."
  value       = "#cloud-config\n${yamlencode(local.config)}"
}
