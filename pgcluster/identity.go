package pgcluster

// Identity tells other nodes which node this is and to which cluster it belongs.
type Identity struct {
	Node     NodeID   `json:"node"`
	SystemID string   `json:"system_id,omitempty"` // the system identifier of the data directory; empty without one
	Role     Role     `json:"role"`
	Cluster  string   `json:"cluster,omitempty"` // the first system identifier that the node's cluster state recorded
	Members  []NodeID `json:"members,omitempty"` // the members in the cluster state; empty if the node has not joined a cluster
	Applied  uint64   `json:"applied"`           // the Raft index of that cluster state
	// Folder is the ID of this node's directory, which holds its data and its Raft votes. It is empty if the directory has
	// never been part of a cluster. Folders holds the same ID for each member in the cluster state.
	Folder  string            `json:"folder,omitempty"`
	Folders map[NodeID]string `json:"folders,omitempty"`
	Roster  bool              `json:"roster,omitempty"` // whether the node's xpd keeps tokens and users in the cluster state
	// Addresses are those in the node's own --cluster flag. Older releases omit them.
	Addresses string `json:"addresses,omitempty"`

	ManagesHBA      bool `json:"manages_hba,omitempty"`       // whether the node's xpd applies managed pg_hba.conf rules
	KnowsSingleNode bool `json:"knows_single_node,omitempty"` // whether the node's xpd supports single-node mode
	KnowsSites      bool `json:"knows_sites,omitempty"`       // whether the node's xpd supports a second site

	// NewSite is the name of a standby site that has not been added yet, and SiteMembers lists its nodes in the syntax of --cluster.
	NewSite     string `json:"new_site,omitempty"`
	SiteMembers string `json:"site_members,omitempty"`
}

// IdentityToken derives a weaker token from nodeToken, which authorizes commands to nodes. The weaker token only permits
// requesting a node's Identity. It is needed because a joining node is contacted at an address that an operator typed,
// and whatever listens there must not learn nodeToken.
func IdentityToken(nodeToken string) string { return Secret(nodeToken).Password("identity") }
