package failover

import (
	"fmt"

	"github.com/xpd-platform/xpd/pgcluster"
)

// SetRoster replaces the registry of tokens and console users. The argument letsIn is true if the change grants access.
//
// An older xpd drops the registry from its snapshots, so the first change requires every member to have reported
// support for the registry. After that, an unreachable node blocks no change, and a downgraded node blocks only changes
// that grant access.
func SetRoster(s State, v View, next pgcluster.Roster, letsIn bool) (State, error) {
	for _, m := range s.Members {
		o, heard := v.Reports[m.ID]
		switch {
		case heard && !o.Report.Roster && (letsIn || s.Roster == nil):
			return s, TooOldForRoster(m.ID)
		case !heard && s.Roster == nil:
			return s, &RefusedError{Reason: fmt.Sprintf("it is not known whether the xpd of %s keeps tokens and people: start it or remove it, and use the token file until then", m.ID)}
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
	return &RefusedError{Reason: fmt.Sprintf("the xpd of %s is too old to keep tokens and people: upgrade all nodes first, and use the token file until then", id)}
}
