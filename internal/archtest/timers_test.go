package archtest

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// TestTimers checks that the failover timeouts, which decide when an unreachable primary is replaced, are consistent
// with the allowed ranges of PostgreSQL's settings.
func TestTimers(t *testing.T) {
	t.Parallel()
	p := failover.DefaultPolicy()
	most := func(name string) time.Duration {
		t.Helper()
		s := pgcluster.SettingNamed(name)
		if s.Max == 0 {
			t.Fatalf("people may choose any %s", name)
		}
		return s.Max
	}
	const answer = 250 * time.Millisecond // for a sign of life to be asked for, given and reported
	for _, tt := range []struct {
		why         string
		short, long time.Duration
	}{
		{"a standby asks an idle primary for a sign of life after half of wal_receiver_timeout, and vouches for it by the answer", most("wal_receiver_timeout")/2 + answer, p.Heard},
		{"a primary that has not been heard by anybody when it counts as silent is replaced at once", p.Heard, p.Silence},
		{"a standby that waits for wal_retrieve_retry_interval, and then streams, does not leave the sync set", most("wal_retrieve_retry_interval") + answer, p.StandbyLost},
		{"a switchover waits until an idle standby has said how far it is", most("wal_receiver_status_interval") + answer, p.StopWait},
	} {
		if tt.short > tt.long {
			t.Errorf("%s: %v is more than %v", tt.why, tt.short, tt.long)
		}
	}
	// A node tells people that it hears another one for as long as the rules may.
	if (failover.Peer{Heard: p.Silence}).Hears() == (failover.Peer{Heard: 2 * p.Silence}).Hears() {
		t.Errorf("a node's own view does not go by a silence of %v to %v", p.Silence, 2*p.Silence)
	}
}
