variable "data_nodes" {
  description = "Names of the nodes with PostgreSQL. The place in the list decides on the zone, unless zone_of does."
  type        = list(string)
  default     = ["n1", "n2", "n3"]

  validation {
    condition     = length(var.data_nodes) > 0
    error_message = "At least one node has PostgreSQL."
  }
}

variable "witnesses" {
  description = "Names of small nodes without data that vote."
  type        = list(string)
  default     = []
}

variable "zones" {
  description = "Zones, racks or data centres over which the nodes are spread, in this order."
  type        = list(string)
  default     = []

  validation {
    condition     = length(distinct(var.zones)) == length(var.zones)
    error_message = "Each zone is named once."
  }

  validation {
    condition     = length(var.zones) != 2
    error_message = "With two zones the loss of one can take the majority with it: name a third, if only for a witness."
  }
}

variable "zone_of" {
  description = "Zones of single nodes, by their names, wherever they stand in the lists."
  type        = map(string)
  default     = {}
}

variable "successors" {
  description = "While nodes are replaced, the new name for each old one: { n2 = \"n4\" }. Both have a host meanwhile, in one zone."
  type        = map(string)
  default     = {}
}
