package pgcluster

// ReleaseProgress is a node's progress in a release, which ends the cluster and turns the primary into a plain PostgreSQL server.
type ReleaseProgress struct {
	Configured bool   `json:"configured,omitempty"` // True once the primary's data directory has its own configuration files.
	Done       bool   `json:"done,omitempty"`       // True once xpd no longer touches the node's PostgreSQL.
	Superuser  string `json:"superuser,omitempty"`  // The role that takes over the objects of xpd's roles.
	DataDir    string `json:"data_dir,omitempty"`
	BinDir     string `json:"bin_dir,omitempty"`
	Error      string `json:"error,omitempty"` // The error of the last attempt. The node keeps retrying.
}
