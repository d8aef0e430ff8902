package wire

import (
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// ClusterStatus is the status of the cluster as one node sees it.
type ClusterStatus struct {
	failover.Status

	Leader    pgcluster.NodeID   `json:"leader,omitempty"` // The Raft leader, if it is known.
	SeenBy    pgcluster.NodeID   `json:"seen_by"`          // The responding node.
	Confirmed bool               `json:"confirmed"`        // True if the responding node is in contact with a leader.
	Members   []ClusterMember    `json:"members"`
	Findings  []failover.Finding `json:"findings"` // The responding node's findings, the most severe first.

	// True if PostgreSQL requires TLS for TCP connections. In an adopted cluster, existing pg_hba.conf rules can exempt roles other than xpd's.
	PostgresTLS bool `json:"postgres_tls"`

	Voters int `json:"voters,omitempty"` // The number of Raft voters, which can include a node that was just removed.
}

// ClusterMember holds the addresses and tags of a node.
type ClusterMember struct {
	ID       pgcluster.NodeID `json:"id"`
	HTTP     string           `json:"http"`
	Postgres string           `json:"postgres,omitempty"`
	Raft     string           `json:"raft"`
	Voter    bool             `json:"voter"` // True if the node votes in Raft, as far as the responding node knows.

	Witness    bool   `json:"witness,omitempty"`    // True if the node votes in Raft and runs no PostgreSQL.
	Zone       string `json:"zone,omitempty"`       // The failure domain, which is shared by hosts that may fail together.
	Priority   int    `json:"priority,omitempty"`   // Among equal candidates for promotion, the highest priority wins.
	NoFailover bool   `json:"nofailover,omitempty"` // True if the node is never promoted.
	NoSync     bool   `json:"nosync,omitempty"`     // True if commits never wait for the node.
	Leaving    bool   `json:"leaving,omitempty"`    // True if the node is being removed.

	Delay time.Duration `json:"delay_ns,omitempty"` // The configured replay delay.
}

// MemberAnswer is the response to a change of a member.
type MemberAnswer struct {
	Member ClusterMember `json:"member"`
}

// OperationAnswer holds the operation that a request has started.
//
//openapi:name SwitchoverResponse
type OperationAnswer struct {
	Operation *failover.Operation `json:"operation"`
}

// PauseAnswer holds the current pause. The field is absent if the cluster is not paused.
type PauseAnswer struct {
	Paused *failover.Pause `json:"paused,omitempty"`
}

// AbsenceAnswer holds a node's maintenance, fence or reclone. A node in normal service has none.
type AbsenceAnswer struct {
	Node   pgcluster.NodeID  `json:"node"`
	Absent *failover.Absence `json:"absent,omitempty"`
}

// TrialAnswer holds the running trial of settings, if there is one.
type TrialAnswer struct {
	Trial *failover.Trial `json:"trial,omitempty"`
}

// ClusterPlan is the dry run of a failover or a switchover, as one node sees it.
type ClusterPlan struct {
	failover.Plan

	SeenBy    pgcluster.NodeID `json:"seen_by"`   // The responding node.
	Confirmed bool             `json:"confirmed"` // True if the responding node is in contact with a leader.
}

// ReclonePlan is the dry run of a reclone, as one node sees it.
type ReclonePlan struct {
	failover.ReclonePlan

	SeenBy    pgcluster.NodeID `json:"seen_by"`   // The responding node.
	Confirmed bool             `json:"confirmed"` // True if the responding node is in contact with a leader.
}

// TrialPlan holds the running trial of settings and the dry run of a new trial, as one node sees them.
type TrialPlan struct {
	failover.TrialPlan

	SeenBy pgcluster.NodeID `json:"seen_by"` // The responding node.
}

// ClusterHistory lists the latest events of the cluster, oldest first.
type ClusterHistory struct {
	Events []failover.Event `json:"events"`
}

// ClusterAudit lists the latest entries of the audit log, oldest first.
type ClusterAudit struct {
	Entries []failover.AuditEntry `json:"entries"`
	SeenBy  pgcluster.NodeID      `json:"seen_by"` // The responding node. The entries include the requests that this node refused.
}

// ClusterSettings holds the cluster-wide settings and their status on each node.
type ClusterSettings struct {
	Mode     failover.Mode     `json:"mode"`     // If too few standbys are available, protect blocks writes and available allows them.
	K        int               `json:"k"`        // The number of standbys that a commit waits for. The value 0 means half of the nodes.
	Postgres map[string]string `json:"postgres"` // The PostgreSQL settings of all nodes.
	Version  uint64            `json:"version"`  // The version increases with each change of the PostgreSQL settings or the members.

	KInForce int           `json:"k_in_force"` // The number of standbys that a commit currently waits for.
	KWanted  int           `json:"k_wanted"`   // The number of standbys that results from k.
	Nodes    []NodeApplied `json:"nodes"`      // The nodes that run PostgreSQL, as the responding node sees them.
}

// NodeApplied is the status of the cluster-wide settings on one node.
//
//openapi:inline
type NodeApplied struct {
	Node    pgcluster.NodeID `json:"node"`
	Silent  bool             `json:"silent,omitempty"`          // True if the node is unreachable, so that the other fields can be out of date.
	Version uint64           `json:"version"`                   // The version of the settings that the node's PostgreSQL has loaded.
	Pending []string         `json:"pending_restart,omitempty"` // The settings that wait for a restart of PostgreSQL.
	Refused []string         `json:"refused,omitempty"`         // The settings that PostgreSQL rejects, each as NAME=VALUE: reason.
}

// NodeSettings holds the settings that one node's PostgreSQL runs with.
type NodeSettings struct {
	Node      pgcluster.NodeID           `json:"node" jsonschema:"required"`
	Version   uint64                     `json:"version" jsonschema:"required"`  // The version of the cluster-wide settings in the configuration files.
	Refused   []string                   `json:"refused,omitempty"`              // The settings that PostgreSQL rejects, each as NAME=VALUE: reason.
	Overrides []string                   `json:"overrides,omitempty"`            // Manual changes to xpd's own settings and roles that xpd has reverted.
	Settings  []pgcluster.RunningSetting `json:"settings" jsonschema:"required"` // The settings that differ from PostgreSQL's defaults, except xpd's own.
}

// BackupList lists the contents of each backup repository.
//
//openapi:inline
type BackupList struct {
	Repositories []pgcluster.Holdings `json:"repositories"`
}
