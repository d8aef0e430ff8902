# A cloud restarts a machine whose type changes. So each keeps the one that it was made with
# until it is named, and one changed variable does not restart the whole cluster.
resource "terraform_data" "first" {
  for_each = var.first

  input = each.value

  lifecycle {
    ignore_changes = [input]
  }
}
