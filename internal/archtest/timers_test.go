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
	maxOf := func(name string) time.Duration {
		t.Helper()
		s := pgcluster.SettingNamed(name)
		if s.Max == 0 {
			t.Fatalf("the setting %s has no upper limit", name)
		}
		return s.Max
	}
	const roundTrip = 250 * time.Millisecond // the time to request, send and report a keepalive
	for _, tt := range []struct {
		why         string
		short, long time.Duration
	}{
		{"a standby pings an idle primary after half of wal_receiver_timeout, and the reply must arrive before the last contact expires", maxOf("wal_receiver_timeout")/2 + roundTrip, p.Heard},
		{"the standbys' last contact must expire by the time the primary counts as unreachable", p.Heard, p.Silence},
		{"a standby that waits for wal_retrieve_retry_interval, and then streams, does not leave the sync set", maxOf("wal_retrieve_retry_interval") + roundTrip, p.StandbyLost},
		{"a switchover waits until an idle standby has reported its WAL position", maxOf("wal_receiver_status_interval") + roundTrip, p.StopWait},
	} {
		if tt.short > tt.long {
			t.Errorf("%s: %v is more than %v", tt.why, tt.short, tt.long)
		}
	}
	// The threshold at which a node reports a peer as unreachable is between one and two times the failover timeout.
	if (failover.Peer{Heard: p.Silence}).Hears() == (failover.Peer{Heard: 2 * p.Silence}).Hears() {
		t.Errorf("the threshold for an unreachable peer is not between %v and %v", p.Silence, 2*p.Silence)
	}
}
