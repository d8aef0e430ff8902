output "hosts" {
  description = "The addresses and the data disk of each host, for the inventory module."
  value = { for name, instance in aws_instance.node : name => {
    private = instance.private_ip
    public  = instance.public_ip == "" ? null : instance.public_ip
    disk    = contains(keys(local.data), name) ? "/dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_${replace(aws_ebs_volume.data[name].id, "-", "")}" : null
  } }
}

output "api" {
  description = "DNS name of the load balancer."
  value       = aws_lb.api.dns_name
}

output "backups_repositories" {
  description = "The backup bucket, as a value for the Ansible variable backups_repositories."
  value       = [for b in aws_s3_bucket.backup : "s3://${b.bucket}/${var.name}?region=${b.region}&key=instance-role"]
}
