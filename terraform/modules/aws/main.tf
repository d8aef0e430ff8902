locals {
  data = { for name, node in var.nodes : name => node if !node.witness }
}

# The official Debian images.
data "aws_ami" "debian" {
  most_recent = true
  owners      = ["136693071363"]

  filter {
    name   = "name"
    values = ["debian-12-amd64-*"]
  }
}

# Places the instances of each availability zone on different racks.
resource "aws_placement_group" "this" {
  name     = var.name
  strategy = "spread"
}

resource "aws_security_group" "this" {
  name        = var.name
  description = "Nodes of ${var.name}"
  vpc_id      = var.vpc_id

  ingress {
    description = "among the nodes; the role firewall says which ports"
    from_port   = 0
    to_port     = 0
    protocol    = "-1"
    self        = true
  }

  ingress {
    description = "ssh"
    from_port   = 22
    to_port     = 22
    protocol    = "tcp"
    cidr_blocks = var.operators
  }

  ingress {
    description = "API, from people and services"
    from_port   = 8300
    to_port     = 8300
    protocol    = "tcp"
    cidr_blocks = distinct(concat(var.operators, var.shops))
  }

  ingress {
    description = "health, from the load balancer"
    from_port   = 8301
    to_port     = 8301
    protocol    = "tcp"
    cidr_blocks = [data.aws_vpc.this.cidr_block]
  }

  dynamic "ingress" {
    for_each = length(var.endpoint_networks) > 0 ? [1] : []
    content {
      description = "primary, standby and pooled endpoints"
      from_port   = 6433
      to_port     = 6435
      protocol    = "tcp"
      cidr_blocks = var.endpoint_networks
    }
  }

  egress {
    description = "packages, time, backups"
    from_port   = 0
    to_port     = 0
    protocol    = "-1"
    cidr_blocks = ["0.0.0.0/0"]
  }
}

data "aws_vpc" "this" {
  id = var.vpc_id
}

module "cloud_init" {
  source   = "../cloud-init"
  for_each = var.nodes

  hostname = each.key
  ssh_keys = var.ssh_keys
}

module "machines" {
  source = "../machine-types"

  first   = { for name, node in var.nodes : name => node.witness ? var.witness_type : var.instance_type }
  resized = var.resized
}

resource "aws_instance" "node" {
  for_each = var.nodes

  ami                     = data.aws_ami.debian.id
  instance_type           = module.machines.types[each.key]
  subnet_id               = var.subnet_ids[each.value.zone]
  placement_group         = each.value.witness ? null : aws_placement_group.this.id
  vpc_security_group_ids  = [aws_security_group.this.id]
  iam_instance_profile    = one(aws_iam_instance_profile.backup[*].name)
  user_data               = module.cloud_init[each.key].user_data
  disable_api_termination = !each.value.witness && !each.value.leaving
  tags                    = { Name = "${var.name}-${each.key}" }

  metadata_options {
    http_tokens = "required"
  }

  root_block_device {
    encrypted   = true
    volume_type = "gp3"
  }

  lifecycle {
    ignore_changes = [ami, user_data] # a change would replace an instance that holds data
  }
}

resource "aws_ebs_volume" "data" {
  for_each = local.data

  availability_zone = each.value.zone
  encrypted         = true
  type              = "gp3"
  size              = var.data_gb
  iops              = var.data_iops
  throughput        = var.data_throughput
  tags              = { Name = "${var.name}-${each.key}-data" }

  lifecycle {
    prevent_destroy = true
  }
}

resource "aws_volume_attachment" "data" {
  for_each = local.data

  device_name = "/dev/sdf"
  volume_id   = aws_ebs_volume.data[each.key].id
  instance_id = aws_instance.node[each.key].id

  skip_destroy = true # a mounted volume cannot be detached; terminating the instance detaches it
}
