variable "data_nodes" {
  description = "Names of the nodes with PostgreSQL. A node's position in the list determines its zone, unless zone_of sets the zone."
  type        = list(string)
  default     = ["n1", "n2", "n3"]

  validation {
    condition     = length(var.data_nodes) > 0
    error_message = "The variable data_nodes must contain at least one node."
  }
}

variable "witnesses" {
  description = "Names of the witnesses: small nodes that vote in Raft and run no PostgreSQL."
  type        = list(string)
  default     = []
}

variable "zones" {
  description = "Zones, racks or data centres over which the nodes are spread, in this order."
  type        = list(string)
  default     = []

  validation {
    condition     = length(distinct(var.zones)) == length(var.zones)
    error_message = "The variable zones must not contain a zone twice."
  }

  validation {
    condition     = length(var.zones) != 2
    error_message = "With two zones, the loss of one zone can cost the cluster its majority. Add a third zone, which may hold only a witness."
  }
}

variable "zone_of" {
  description = "Zones of individual nodes, by node name. An entry overrides the zone that results from the node's position in the lists."
  type        = map(string)
  default     = {}
}

variable "successors" {
  description = "Nodes that are being replaced, as a map from the old name to the new name: { n2 = \"n4\" }. Both nodes have a host, in the same zone, during the replacement."
  type        = map(string)
  default     = {}
}
