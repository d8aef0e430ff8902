package notify_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/notify"
)

func TestWatch_siteEvents(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 11, 21, 0, 0, 0, 0, time.UTC)
	history := []failover.Event{
		{At: now.Add(-notify.Stale), Kind: "takeover"},
		{At: now, Kind: "data loss accepted", Reason: "a local failover"},
		{At: now, Kind: "site", Reason: "w2 is now the relay"},
		{At: now, Kind: "site-switchover", Reason: "to site west: a drill"},
		{At: now, Kind: "data loss accepted", Reason: "forced promotion of site east: a fire"},
		{At: now, Kind: "takeover", Node: "e2", Took: 800 * time.Millisecond, Reason: "a fire"},
		{At: now, Kind: "failover", Node: "e3", Took: 900 * time.Millisecond, Reason: "e2 failed", Steps: []failover.PhaseTime{{Phase: failover.PhaseFence}}},
	}
	var got []string
	subjects := map[string]bool{}
	for _, m := range new(notify.Watch).See(notify.Sight{History: history}, notify.Ledger{}, now) {
		got, subjects[m.Subject] = append(got, string(m.Topic())+" "+string(m.Severity)+": "+m.Summary), true
	}
	want := []string{
		"cluster warning: this site has handed the active role to site west: a drill",
		"cluster critical: forced promotion of site east: a fire",
		"cluster warning: this site has taken over in 0.8 s, and e2 is the primary: a fire",
		"cluster warning: this site has taken over in 0.9 s, and e3 is the primary: e2 failed",
	}
	if diff := cmp.Diff(want, got); diff != "" || len(subjects) != len(want) {
		t.Errorf("subjects %v, messages (-want +got):\n%s", subjects, diff)
	}
}
