// Package wire declares the JSON bodies of the cluster's HTTP routes. Packages failover/httpapi and client both use them.
//
// A node rejects a request that has an unknown field. A new request field therefore needs omitempty or omitzero, so that
// nodes of earlier releases still accept the requests that do not use the field.
package wire

import (
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// ReasonRequest is the body of a change that has no other parameters.
//
//openapi:closed
type ReasonRequest struct {
	Reason string `json:"reason" jsonschema:"maxLength=200"` // The reason is recorded in the audit log.
}

// RemoveMemberRequest removes a node from the cluster.
//
//openapi:closed
type RemoveMemberRequest struct {
	Reason string `json:"reason" jsonschema:"maxLength=200"` // The reason is recorded in the audit log.
	// If true, the remaining one or two nodes enter single-node mode, which has no synchronous replication and no automatic failover.
	SingleNode bool `json:"single_node,omitempty"`
}

// SwitchoverRequest starts a planned change of the primary.
//
//openapi:closed
type SwitchoverRequest struct {
	To     pgcluster.NodeID `json:"to"`                                // The standby to promote. By default, xpd chooses by free disk space, priority, zone and WAL position.
	Reason string           `json:"reason" jsonschema:"maxLength=200"` // The reason is recorded in the audit log.
	Force  bool             `json:"force,omitempty"`                   // If true, the standby may have a full disk, or be unable to archive WAL.
}

// FailoverRequest forces a failover that can lose acknowledged writes.
//
//openapi:closed
type FailoverRequest struct {
	To             pgcluster.NodeID `json:"to"`                                     // The node to promote. The default is the node that has the most WAL.
	AcceptDataLoss bool             `json:"accept_data_loss" jsonschema:"required"` // The value must be true.
	Reason         string           `json:"reason" jsonschema:"maxLength=200"`      // The reason is recorded in the audit log.

	// How long the candidates may first replay newer WAL from the backup repository. The default is 120, and 0 skips the replay.
	// During the replay, a repeated request changes the limit.
	MaxReplay *int32 `json:"max_replay_seconds,omitempty" jsonschema:"minimum=0"`
}

// RestartRequest starts a restart of PostgreSQL.
//
//openapi:closed
type RestartRequest struct {
	Node   pgcluster.NodeID `json:"node"`                              // The node to restart. The default is all nodes.
	Reason string           `json:"reason" jsonschema:"maxLength=200"` // The reason is recorded in the audit log.
}

// PauseRequest sets the duration of a pause or of a node's maintenance.
//
//openapi:closed
type PauseRequest struct {
	Seconds int64  `json:"seconds" jsonschema:"required,minimum=1,maximum=604800"`
	Reason  string `json:"reason" jsonschema:"maxLength=200"` // The reason is recorded in the audit log.
}

// AddMemberRequest adds a node to the cluster.
//
//openapi:closed
type AddMemberRequest struct {
	Member string `json:"member" jsonschema:"required"`      // NAME=HOST[:HTTP[:RAFT[:POSTGRES]]][/TAG]…, as on xpd's command line.
	Reason string `json:"reason" jsonschema:"maxLength=200"` // The reason is recorded in the audit log.
}

// ChangeMemberRequest changes the tags of a node.
//
//openapi:closed
type ChangeMemberRequest struct {
	Tags   []string `json:"tags" jsonschema:"required"`        // Each tag is zone=NAME, priority=NUMBER, delay=DURATION, nofailover[=false] or nosync[=false].
	Reason string   `json:"reason" jsonschema:"maxLength=200"` // The reason is recorded in the audit log.
}

// RecloneRequest replaces a standby's data with a copy of the primary's data.
//
//openapi:closed
type RecloneRequest struct {
	Discard bool   `json:"discard"`                           // If true, the old data is deleted before the copy is made.
	Reason  string `json:"reason" jsonschema:"maxLength=200"` // The reason is recorded in the audit log.
}

// SettingsChange changes the settings that it names. All other settings keep their values.
//
//openapi:name ClusterSettingsChange
//openapi:closed
type SettingsChange struct {
	Mode     *failover.Mode     `json:"mode,omitempty"`                                  // If too few standbys are available, protect blocks writes and available allows them.
	K        *int               `json:"k,omitempty" jsonschema:"minimum=0,maximum=6"`    // The number of standbys that a commit waits for. The value 0 means half of the nodes.
	Postgres map[string]*string `json:"postgres,omitempty" jsonschema:"nullable_values"` // PostgreSQL settings by name. The value null resets a setting.
	Reason   string             `json:"reason,omitempty" jsonschema:"maxLength=200"`     // The reason is recorded in the audit log.
}

// TrialRequest starts a trial of PostgreSQL settings.
//
//openapi:closed
type TrialRequest struct {
	Postgres map[string]string `json:"postgres" jsonschema:"required"`                              // The PostgreSQL settings to try, by name.
	Watch    int64             `json:"watch_seconds" jsonschema:"minimum=0,maximum=3600"`           // How long the settings run on one standby before all nodes get them.
	Within   int64             `json:"confirm_within_seconds" jsonschema:"minimum=1,maximum=86400"` // The settings are reverted unless they are confirmed within this time.
	Reason   string            `json:"reason" jsonschema:"maxLength=200"`                           // The reason is recorded in the audit log.
}

// BackupPlanRequest proposes a backup plan.
//
//openapi:closed
type BackupPlanRequest struct {
	Plan   pgcluster.BackupPlan `json:"plan"`
	Reason string               `json:"reason" jsonschema:"maxLength=200"` // The reason is recorded in the audit log.
}

// BackupJobRequest starts a backup job or previews a restore.
//
//openapi:closed
type BackupJobRequest struct {
	Kind       pgcluster.JobKind       `json:"kind,omitempty"`
	Repository int                     `json:"repository"` // The number of the repository. The default is 1.
	Target     pgcluster.RestoreTarget `json:"target,omitzero"`
	Primary    pgcluster.NodeID        `json:"primary,omitempty"`                           // A restore must name the current primary, to confirm which cluster it replaces.
	Reason     string                  `json:"reason,omitempty" jsonschema:"maxLength=200"` // The reason is recorded in the audit log.
}

// KitRequest records that a recovery bundle was exported.
//
//openapi:inline
//openapi:closed
type KitRequest struct {
	Digest string `json:"digest"` // The digest that identifies the contents of the exported bundle.
}

// UpgradeRequest starts a major upgrade of PostgreSQL.
//
//openapi:closed
type UpgradeRequest struct {
	To       int    `json:"to" jsonschema:"required"`          // The new major version.
	MaxPause int32  `json:"max_pause_seconds"`                 // The upgrade is aborted, if still possible, after writes have paused for this long. The default is 30.
	Reason   string `json:"reason" jsonschema:"maxLength=200"` // The reason is recorded in the audit log.
}

// UndoRequest starts the rollback of a major upgrade.
//
//openapi:closed
type UndoRequest struct {
	MaxPause int32  `json:"max_pause_seconds"`                 // The rollback is aborted, if still possible, after writes have paused for this long. The default is 30.
	Reason   string `json:"reason" jsonschema:"maxLength=200"` // The reason is recorded in the audit log.
}

// NewTokenRequest creates a token.
//
//openapi:closed
type NewTokenRequest struct {
	Name    string    `json:"name" jsonschema:"required"`
	Roles   []string  `json:"roles" jsonschema:"required"`
	Person  string    `json:"person,omitempty"`                            // The token's owner. Tokens with the same owner cannot approve each other's changes.
	Expires time.Time `json:"expires,omitzero"`                            // By default, the token never expires.
	Reason  string    `json:"reason,omitempty" jsonschema:"maxLength=200"` // The reason is recorded in the audit log.
}

// PersonRequest sets the roles of a console user.
//
//openapi:closed
type PersonRequest struct {
	Roles  []string `json:"roles" jsonschema:"required"`                 // An empty list denies the user all access.
	Reason string   `json:"reason,omitempty" jsonschema:"maxLength=200"` // The reason is recorded in the audit log.
}

// LeaseRequest asks a node for a lease, or for the confirmation of an epoch.
type LeaseRequest struct {
	Node pgcluster.NodeID `json:"node"` // The intended receiver. A different node at the same address rejects the request.
	// In a confirmation, the receiver refuses if it has pledged to an epoch above this one. A lease request ignores the field.
	Epoch uint64 `json:"epoch"`
}

// AddressRequest reports the new addresses of the calling node.
type AddressRequest struct {
	Member string `json:"member"` // The format is that of pgcluster.ParseMember.
}
