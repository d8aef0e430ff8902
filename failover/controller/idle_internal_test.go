package controller

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// The idle mode ends before any symptom has lasted long enough for a failover, even if the current long poll runs until
// its timeout.
func TestIdle_endsInTime(t *testing.T) {
	t.Parallel()
	p := failover.DefaultPolicy()
	const stallShows = 1250 * time.Millisecond // The time until a stall appears in an agent's report.
	for name, tt := range map[string]struct{ ends, counts time.Duration }{
		"an unreachable node":          {overdueAfter + idlePoll, p.Silence},
		"no messages from the primary": {maxHealthySilence + idlePoll, p.Heard},
		"refused writes":               {idlePoll, p.Unwritable},
		"refused connections":          {stallShows + idlePoll, p.Refused},
		"a stalled disk, a hang":       {stallShows + idlePoll, p.Hung},
	} {
		if tt.ends+idleInterval > tt.counts {
			t.Errorf("%s causes a failover after %v, but the idle mode can last for %v", name, tt.counts, tt.ends+idleInterval)
		}
	}
}

// A healthy cluster is idle, and any change or symptom ends the idle mode.
func TestIdle(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(s *failover.State, standby *failover.Observation){
		"":               nil,
		"an operation":   func(s *failover.State, _ *failover.Observation) { s.Op = &failover.Operation{} },
		"a new sync set": func(s *failover.State, _ *failover.Observation) { s.Sync.Pending = &pgcluster.SyncSet{} },
		"a new member": func(s *failover.State, _ *failover.Observation) {
			s.Members = append(s.Members, pgcluster.Member{ID: "n3"})
		},
		"a late report":                      func(_ *failover.State, o *failover.Observation) { o.At = -time.Hour },
		"no stream":                          func(_ *failover.State, o *failover.Observation) { o.Report.Receiver.Streaming = false },
		"no recent message from the primary": func(_ *failover.State, o *failover.Observation) { o.Report.Receiver.HeardAgo = maxHealthySilence },
		"no recent response from PostgreSQL": func(_ *failover.State, o *failover.Observation) { o.Report.AnsweredAgo = maxHealthySilence },
		"stalled connections":                func(_ *failover.State, o *failover.Observation) { o.Report.ConnectStalled = time.Second },
		"refused writes":                     func(_ *failover.State, o *failover.Observation) { o.Report.WriteRefused = &pgcluster.Refusal{} },
	} {
		s := failover.State{Members: []pgcluster.Member{{ID: "n1"}, {ID: "n2"}}}
		s.Primary.Access = failover.AccessOpen
		primary := failover.Observation{At: time.Hour, Report: pgcluster.Report{Process: pgcluster.ProcessRunning, Role: pgcluster.RolePrimary}}
		primary.Report.Order.Done = true
		standby := primary
		standby.Report.Role, standby.Report.Receiver.Streaming = pgcluster.RoleStandby, true
		if change != nil {
			change(&s, &standby)
		}
		o := newObserver(Options{})
		o.reports["n1"], o.reports["n2"] = primary, standby
		if got := o.isIdle(s); got != (change == nil) {
			t.Errorf("isIdle() with %q: %t", name, got)
		}
	}
}
