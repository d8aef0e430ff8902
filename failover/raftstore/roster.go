package raftstore

import "github.com/xpd-platform/xpd/pgcluster"

// Roster returns who is let in, nil if nobody has said so or s is not open yet.
//
// A node that starts applies its log only once a leader tells it how far that counts. Until then the
// log's last roster holds: a DBA must get in while there is no majority, and who was shut out must
// stay out. If that entry never counts, an admin has asked for it all the same.
func (s *Store) Roster() *pgcluster.Roster {
	if s == nil {
		return nil
	}
	if logged := s.logged.Load(); logged != nil {
		if s.fsm.current().Index < logged.changed {
			return logged.State.Roster
		}
		s.logged.Store(nil)
	}
	return s.fsm.roster.Load()
}
