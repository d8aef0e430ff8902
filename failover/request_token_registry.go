package failover

import (
	"fmt"

	"github.com/xpd-platform/xpd/pgcluster"
)

// SetRoster replaces the registry of tokens and console users (the roster). The argument grantsAccess is true if the
// change gives anyone more access.
//
// An older xpd drops the registry from its snapshots, so the first change requires every member to have reported
// support for the registry. After that, an unreachable node blocks no change, and a downgraded node blocks only changes
// that grant access.
func SetRoster(s State, v View, next pgcluster.Roster, grantsAccess bool) (State, error) {
	for _, m := range s.Members {
		o, reported := v.Reports[m.ID]
		switch {
		case reported && !o.Report.Roster && (grantsAccess || s.Roster == nil):
			return s, TooOldForRoster(m.ID)
		case !reported && s.Roster == nil:
			return s, &RefusedError{Reason: fmt.Sprintf("xpd on %s has not reported whether it can store tokens and console users: "+
				"start or remove the node, and use the token file until then", m.ID)}
		}
	}
	next.Version = 1
	if s.Roster != nil {
		next.Version += s.Roster.Version
	}
	s.Roster = &next
	return s, nil
}

// TooOldForRoster returns the refusal for a node whose xpd does not support the token registry.
func TooOldForRoster(id pgcluster.NodeID) error {
	return &RefusedError{Reason: fmt.Sprintf("xpd on %s is too old to store tokens and console users: "+
		"upgrade all nodes first, and use the token file until then", id)}
}
