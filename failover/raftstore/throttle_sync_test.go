package raftstore

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestIdleThrottle(t *testing.T) {
	t.Parallel()
	same := raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 7, PrevLogTerm: 2, LeaderCommitIndex: 7}
	with := func(change func(*raft.AppendEntriesRequest)) raft.AppendEntriesRequest {
		a := same
		change(&a)
		return a
	}
	uncommitted := with(func(a *raft.AppendEntriesRequest) { a.LeaderCommitIndex = 6 })
	for name, tt := range map[string]struct {
		told, next raft.AppendEntriesRequest
		meanwhile  func(*idleThrottle) // If set, runs while the first request waits and before the second is sent.
		held       bool
	}{
		"nothing new":            {told: same, next: same, held: true},
		"a commit":               {told: uncommitted, next: same},
		"a commit is to come":    {told: uncommitted, next: uncommitted},
		"another term":           {told: same, next: with(func(a *raft.AppendEntriesRequest) { a.Term++ })},
		"entries":                {told: same, next: with(func(a *raft.AppendEntriesRequest) { a.Entries = []*raft.Log{{Index: 8}} })},
		"the leader stores":      {told: same, next: same, meanwhile: func(l *idleThrottle) { l.beforeStore(8) }},
		"a heartbeat has failed": {told: same, next: same, meanwhile: func(l *idleThrottle) { l.record("n2", &raft.AppendEntriesRequest{Term: 2}, false) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				t.Helper()
				var l idleThrottle
				l.beforeStore(7)
				l.record("n2", &tt.told, true)
				sent := make(chan struct{}, 2)
				send := func() { l.await("n2", &tt.next, nil); sent <- struct{}{} }
				go send()
				synctest.Wait()
				if tt.meanwhile != nil {
					tt.meanwhile(&l)
				}
				go send()
				synctest.Wait()
				if want := map[bool]int{true: 0, false: 2}[tt.held]; len(sent) != want {
					t.Errorf("%d of 2 requests were sent at once, want %d", len(sent), want)
				}
				time.Sleep(maxThrottleDelay)
				synctest.Wait()
				if len(sent) != 2 {
					t.Errorf("a request is held back for longer than %v", maxThrottleDelay)
				}
			})
		})
	}
}
