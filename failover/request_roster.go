package failover

import (
	"fmt"

	"github.com/xpd-platform/xpd/pgcluster"
)

// SetRoster replaces who is let in. An older xpd knows no roster, and forgets it in its snapshots:
// so there is none before every member has said that it keeps one. From then on a node that is down
// holds up nothing, and one that has gone back to an older xpd only what lets somebody in.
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

// TooOldForRoster is the refusal for a node that keeps no roster.
func TooOldForRoster(id pgcluster.NodeID) error {
	return &RefusedError{Reason: fmt.Sprintf("the xpd of %s is too old to keep tokens and people: upgrade all nodes first, and use the token file until then", id)}
}
