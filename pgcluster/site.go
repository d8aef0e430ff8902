package pgcluster

import (
	"fmt"
	"time"
)

// OtherSite stands for the other site in the names of replication slots and among a primary's walsenders. No node can have
// this name.
const OtherSite = "_site"

// CheckSiteName returns an error unless name is valid for a site. The rule is the same as for the name of a node.
func CheckSiteName(name string) error {
	if !nodeID.MatchString(name) {
		return fmt.Errorf("invalid site name %.40q: expected a letter, followed by up to 30 letters, digits, hyphens or underscores", name)
	}
	return nil
}

// RelayPrefix is the start of every result of RelayName.
const RelayPrefix = "site:"

// RelayName returns the application_name with which the relay of a standby site streams in the given epoch of that site.
// Later epochs sort later. The colon keeps the name from matching a synchronous standby.
func RelayName(epoch uint64, node NodeID) string {
	return fmt.Sprintf("%s%010d:%s", RelayPrefix, epoch, node)
}

// SiteOrder is the part of an [Order] that exists only in a cluster with two sites.
//
//openapi:inline
type SiteOrder struct {
	// In a follow order of a standby site, the primary of the active site. The node is the relay if this is also its upstream.
	Source      NodeID   `json:"source,omitempty"`
	SourceEpoch uint64   `json:"source_epoch,omitempty"` // The active site's epoch of that primary.
	Demote      bool     `json:"demote,omitempty"`       // In a recruit order, start a former primary as a standby.
	HandOver    bool     `json:"hand_over,omitempty"`    // In a stop order, send all WAL to the other site.
	MinTimeline Timeline `json:"min_timeline,omitempty"` // In a lead order, the lowest timeline that a promotion may create.
}

// IsForRelay reports whether o makes the node stream from the other site.
func (o Order) IsForRelay() bool { return o.Site.Source != "" && o.Site.Source == o.Upstream }

// UpstreamSlot returns the replication slot through which the node of a follow order streams.
func (o Order) UpstreamSlot() string {
	if o.IsForRelay() {
		return SlotName(o.Site.SourceEpoch, OtherSite)
	}
	return SlotName(o.Stamp.Epoch, o.Node)
}

// NodeSite is the part of a node's report that concerns sites.
//
//openapi:inline
type NodeSite struct {
	Supported bool    `json:"supported,omitempty"` // True if the node's xpd supports a second site.
	Standby   string  `json:"standby,omitempty"`   // The value of the node's flag --standby-site.
	Connected bool    `json:"connected,omitempty"` // True if the node reaches the other site.
	Term      uint64  `json:"term,omitempty"`      // The highest site term in which the node has seen the other site active.
	Relays    uint64  `json:"relays,omitempty"`    // The epoch in which the other nodes can stream from this relay.
	Sender    *Sender `json:"sender,omitempty"`    // On a primary, the walsender that serves the standby site.

	// The highest timeline that the node has seen the other site reserve for a forced promotion.
	LossBefore Timeline `json:"loss_before,omitempty"`

	LastCommit time.Time `json:"last_commit,omitzero"` // The time of the last commit that a standby has replayed, by the primary's clock.
	// The host's configuration that xpd cannot copy to another site, such as the names of its credentials.
	Provides []string `json:"provides,omitempty"`
}
