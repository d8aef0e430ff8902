package wire

import (
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// StartSiteAdvice is part of each refusal of an AddSiteRequest that may succeed once the new site has started.
const StartSiteAdvice = "start all nodes of the new site with --standby-site, and try again"

// AddSiteRequest adds a standby site.
type AddSiteRequest struct {
	Member string `json:"member" jsonschema:"required"` // Any node of the standby site, as NAME=HOST[:HTTP].
	Name   string `json:"name,omitempty"`               // The name of the active site. The default is its earlier name, or main.
	Reason string `json:"reason,omitempty"`
}

// SwitchSiteRequest swaps the roles of the two sites.
//
//openapi:closed
type SwitchSiteRequest struct {
	Reason string `json:"reason" jsonschema:"maxLength=200"` // The reason is recorded in the audit log.
	Force  bool   `json:"force,omitempty"`                   // If true, nodes of the standby site may have full disks, or be unable to archive WAL.
}

// PromoteSiteRequest makes a standby site active without the other site.
type PromoteSiteRequest struct {
	Site   string `json:"site" jsonschema:"required"` // The name of the standby site, as confirmation that writes may be lost.
	Reason string `json:"reason,omitempty"`

	// How long the candidates may first replay newer WAL from the backup repository. The default is 120, and 0 skips the replay.
	// During the replay, a repeated request changes the limit.
	MaxReplay *int32 `json:"max_replay_seconds,omitempty" jsonschema:"minimum=0"`
}

// SiteAnswer is the result of a change of the sites.
type SiteAnswer struct {
	Site      *failover.SiteStatus `json:"site,omitempty"`
	Operation *failover.Operation  `json:"operation,omitempty"` // The operation that has started, if any.
}

// SitePoll is a node's request for a report of the other site.
type SitePoll struct {
	To      string             `json:"to,omitempty"`      // The name of the polled site.
	Members []pgcluster.Member `json:"members,omitempty"` // The nodes of the caller's site, which a new standby site does not know yet.
	After   uint64             `json:"after,omitempty"`   // The index of the last report from this node.
	WaitMS  int                `json:"wait_ms,omitempty"` // How long to wait for a state with a higher index, at most 1000.

	Unfenced string `json:"unfenced,omitempty"` // The name of the caller's site, if that site was promoted and the polled site has not stopped.
}
