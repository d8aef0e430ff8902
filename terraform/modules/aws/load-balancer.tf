# The load balancer also covers zones without a node, so that it keeps its DNS name when a cluster grows or shrinks. The provider
# replaces a network load balancer that loses a subnet.
resource "aws_lb" "api" {
  name               = var.name
  load_balancer_type = "network"
  internal           = true
  subnets            = values(var.subnet_ids)

  enable_cross_zone_load_balancing = true
}

# xpd terminates TLS. A node receives requests while its readiness check passes.
resource "aws_lb_target_group" "api" {
  name                   = var.name
  vpc_id                 = var.vpc_id
  protocol               = "TCP"
  port                   = 8300
  deregistration_delay   = 30
  connection_termination = true

  health_check {
    protocol            = "HTTP"
    port                = "8301"
    path                = "/ready"
    matcher             = "200"
    interval            = 5
    timeout             = 2
    healthy_threshold   = 2
    unhealthy_threshold = 2
  }
}

resource "aws_lb_target_group_attachment" "node" {
  for_each = local.data

  target_group_arn = aws_lb_target_group.api.arn
  target_id        = aws_instance.node[each.key].id
}

resource "aws_lb_listener" "api" {
  load_balancer_arn = aws_lb.api.arn
  protocol          = "TCP"
  port              = 443

  default_action {
    type             = "forward"
    target_group_arn = aws_lb_target_group.api.arn
  }
}
