package raftstore

import (
	"testing"
	"time"
)

func TestLeaderContact(t *testing.T) {
	t.Parallel()
	var contact leaderContact
	start := time.Now()
	now := start
	advance := func(d time.Duration, leader bool) {
		for end := now.Add(d); now.Before(end); {
			now = now.Add(contactCheckInterval)
			contact.observe(now, leader)
		}
	}
	want := func(when string, leader, before time.Duration) {
		t.Helper()
		gotLeader, gotBefore := contact.durations(now)
		if gotLeader != leader || gotBefore != before {
			t.Errorf("%s: a leader for %s, none for %s before; want %s and %s", when, gotLeader, gotBefore, leader, before)
		}
	}
	advance(time.Minute, false)
	want("none since the start", 0, 0)
	advance(contactCheckInterval, true)
	advance(time.Minute, true)
	want("what was before the start is not known", time.Minute, 0)
	advance(5*time.Second, false)
	advance(5*time.Second, true)
	want("an election is no break", 70*time.Second, 0)
	advance(2*time.Minute, false)
	want("none now", 0, 0)
	advance(contactCheckInterval, true)
	advance(3*time.Second, true)
	want("after a long break", 3*time.Second, 2*time.Minute+contactCheckInterval)
}
