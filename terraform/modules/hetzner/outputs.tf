output "hosts" {
  description = "The addresses and the data disk of each host, for the inventory module."
  value = { for name, server in hcloud_server.node : name => {
    private = local.address[name]
    public  = server.ipv4_address
    disk    = contains(keys(local.data), name) ? "/dev/disk/by-id/scsi-0HC_Volume_${hcloud_volume.data[name].id}" : null
  } }
}

output "api" {
  description = "IPv4 address of the load balancer, or null without a load balancer."
  value       = one(hcloud_load_balancer.api[*].ipv4)
}
