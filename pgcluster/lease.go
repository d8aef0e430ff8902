package pgcluster

import "time"

// GrantSource is the authority that granted a node lease.
type GrantSource string

// Sources of a grant.
const (
	GrantLeader  GrantSource = "leader"  // the Raft leader, after verifying its leadership
	GrantPrimary GrantSource = "primary" // the primary, from the remainder of its own lease
	GrantQuorum  GrantSource = "quorum"  // as many standbys as a commit waits for
)

// Grant is a granted node lease. It certifies that no primary of an epoch above Epoch had accepted clients when the lease
// was requested. The holder relies on that for the duration For, counted from before its request, so the clocks of two
// hosts are never compared.
type Grant struct {
	Epoch  uint64        `json:"epoch"`
	For    time.Duration `json:"for_ns"`
	Alone  bool          `json:"alone,omitempty"` // the primary commits without a standby, so writes also need the lease
	Source GrantSource   `json:"source"`
}
