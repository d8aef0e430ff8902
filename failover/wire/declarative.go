package wire

import (
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// ClusterHBA holds the pg_hba.conf rules for applications, in the order in which PostgreSQL tries them.
type ClusterHBA struct {
	// Increases with every change. The value 0 means that the rules are the responding node's default rule or adopted rules.
	Revision uint64   `json:"revision"`
	Rules    []string `json:"rules"`
}

// ConfigRequest changes PostgreSQL settings and pg_hba.conf rules together.
type ConfigRequest struct {
	Settings spec.Settings `json:"settings,omitempty"` // Omitted settings keep their values. The value null resets a setting.
	HBA      *ClusterHBA   `json:"hba,omitempty"`      // All new rules, and the revision of the rules that they replace.
	DryRun   bool          `json:"dry_run,omitempty"`
	// If true, one node's validation is enough when the other nodes are unreachable.
	SkipUnreachable bool   `json:"skip_unreachable,omitempty"`
	Reason          string `json:"reason,omitempty"`
}

// ConfigResult is the response to a change of settings and rules. If the plan has errors, nothing was changed.
type ConfigResult struct {
	Plan    spec.Plan `json:"plan"`    // The changes list only the settings.
	Version uint64    `json:"version"` // The version of the settings that contains the change.
}

// ObjectsRequest makes roles and databases match their desired state.
type ObjectsRequest struct {
	Objects   spec.Objects `json:"objects"`
	DryRun    bool         `json:"dry_run,omitempty"`
	AllowDrop bool         `json:"allow_drop,omitempty"` // Required to drop a database, a role, an extension or tracking.
	Digest    string       `json:"digest,omitempty"`     // The digest of a dry run. The request is refused if the changes differ by now.
	Reason    string       `json:"reason,omitempty"`

	// Pending changes of the cluster's settings, with which the connection limits are checked. The request does not make these changes.
	Settings spec.Settings `json:"settings,omitempty"`
	// If true, a database can be created although some nodes are unreachable and cannot check its locale.
	SkipUnreachable bool `json:"skip_unreachable,omitempty"`
}

// ObjectsResult is the response to a change of roles and databases.
type ObjectsResult struct {
	Plan   spec.Plan `json:"plan"`
	Digest string    `json:"digest"` // Identifies the planned changes.
	// True if the node began to commit. The plan then lists the committed changes, even if the plan has errors.
	Started bool `json:"started"`
}

// NodeSocket locates the Unix socket of a node's PostgreSQL.
type NodeSocket struct {
	Node      pgcluster.NodeID `json:"node"`
	Directory string           `json:"directory"`
}
