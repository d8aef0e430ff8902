package failover_test

import (
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestUpgrade_wayBackIsAFinding(t *testing.T) {
	t.Parallel()
	c := newStage(t, 3)
	finds := func(want failover.Severity, says string) {
		t.Helper()
		c.look()
		var got failover.Finding
		for _, f := range failover.Examine(c.s, c.v, policy, failover.Group{Confirmed: true}) {
			if f.Code == "XPD-D054" {
				got = f
			}
		}
		if got.Severity != want || !strings.Contains(got.Problem, says) {
			t.Errorf("found %+v, want %q that says %q", got, want, says)
		}
	}
	finds("", "")
	c.begin()
	c.settle()
	finds(failover.SeverityNotice, "15 is kept")
	c.way = pgcluster.WayBack{Trouble: "the disk is full"}
	finds(failover.SeverityNotice, "15 is kept") // it may be starting
	c.v.Now += time.Hour
	finds(failover.SeverityWarning, "does not follow: the disk is full")
	c.way = pgcluster.WayBack{Broken: "its WAL is gone"}
	finds(failover.SeverityWarning, "no way back to PostgreSQL 15: its WAL is gone")
}

func TestUpgrade_pauseIsKnownBeforeItBegins(t *testing.T) {
	t.Parallel()
	c := newStage(t, 3)
	for _, begin := range []func(){c.begin, c.undo} {
		begin()
		for open := true; open; open = c.s.Primary.Access == failover.AccessOpen {
			if c.s.PlannedPause() != failover.UsualMaxPause {
				t.Fatalf("no pause is planned in %+v", c.s.Op)
			}
			c.decide()
		}
		for ; c.s.Primary.Access != failover.AccessOpen; c.decide() {
			if c.s.PlannedPause() != failover.UsualMaxPause {
				t.Fatalf("writes wait unplanned in %+v", c.s.Op)
			}
		}
		if c.settle(); c.s.PlannedPause() != 0 {
			t.Errorf("a pause is planned in stage %s", c.s.Upgrade.Stage)
		}
	}
}
