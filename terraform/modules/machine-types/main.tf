# A cloud provider restarts a machine whose type changes. Each node therefore keeps its initial type until var.resized lists the
# node, so that changing one variable does not restart the whole cluster.
resource "terraform_data" "first" {
  for_each = var.first

  input = each.value

  lifecycle {
    ignore_changes = [input]
  }
}
