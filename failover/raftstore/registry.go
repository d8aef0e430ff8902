package raftstore

import "github.com/xpd-platform/xpd/pgcluster"

// Roster returns the registry of tokens and console users. It returns nil if there is no registry or if s is nil.
//
// A starting node applies its log only once a leader has sent the commit index. Until then, Roster returns the last
// registry in the log, because a DBA must be able to log in without a Raft majority and revoked access must stay
// revoked. Using an entry that may never be committed is safe, because an admin did request the change in that entry.
func (s *Store) Roster() *pgcluster.Roster {
	if s == nil {
		return nil
	}
	if logged := s.logged.Load(); logged != nil {
		if s.fsm.current().Index < logged.stateIndex {
			return logged.State.Roster
		}
		s.logged.Store(nil)
	}
	return s.fsm.registry.Load()
}
