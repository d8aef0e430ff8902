package cluster

import (
	"cmp"

	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/words"
)

// siteRow is the replication between two sites, formatted for display.
type siteRow struct {
	Active, Standby string // the names of the sites
	Relay           string
	Health          display.Label
	Lag             string
}

// newSiteRow returns nil for a cluster without a second site.
func newSiteRow(s *failover.SiteStatus) *siteRow {
	if s == nil {
		return nil
	}
	row := &siteRow{
		Active: s.Name + " (this site)", Standby: cmp.Or(s.Peer, display.Undefined), Relay: cmp.Or(string(s.Relay), display.Undefined),
		Health: display.Label{Class: "ok", Sign: "✓", Text: "streaming"}, Lag: "unknown",
	}
	if s.IsStandby() {
		row.Active, row.Standby = row.Standby, row.Active
	}
	switch {
	case s.Term == 0:
		row.Health = display.Label{Class: "warning", Sign: "!", Text: "not added yet"}
	case s.Removed:
		row.Health = display.Label{Class: "warning", Sign: "!", Text: "removed"}
	case s.Unfenced:
		row.Health = display.Label{Class: "critical", Sign: "⚠", Text: s.Peer + " is not fenced"}
	case !s.Reachable:
		row.Health = display.Label{Class: "critical", Sign: "⚠", Text: s.Peer + " is unreachable"}
	case !s.Streaming:
		row.Health = display.Label{Class: "warning", Sign: "!", Text: "not streaming"}
	}
	switch {
	case s.LagBytes >= 0 && s.Lag >= 0:
		row.Lag = words.Size(s.LagBytes) + ", " + words.Elapsed(s.Lag)
	case s.LagBytes >= 0:
		row.Lag = words.Size(s.LagBytes)
	case s.Lag >= 0:
		row.Lag = words.Elapsed(s.Lag)
	}
	return row
}
