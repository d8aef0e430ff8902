package failover_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestUpgrade_rollbackStateIsAFinding(t *testing.T) {
	t.Parallel()
	c := newUpgradeCluster(t, 3)
	expectFinding := func(want failover.Severity, says string) {
		t.Helper()
		c.collectReports()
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
	expectFinding("", "")
	c.beginUpgrade()
	c.runUntilSettled()
	expectFinding(failover.SeverityNotice, "15 is kept")
	c.rollback = pgcluster.WayBack{Trouble: "the disk is full"}
	expectFinding(failover.SeverityNotice, "15 is kept") // Rollback replication may still be starting.
	c.v.Now += time.Hour
	expectFinding(failover.SeverityWarning, "is interrupted: the disk is full")
	c.rollback = pgcluster.WayBack{Broken: "its WAL is gone"}
	expectFinding(failover.SeverityWarning, "a rollback to PostgreSQL 15 is not possible: its WAL is gone")
}

func TestUpgrade_pauseIsKnownBeforeItBegins(t *testing.T) {
	t.Parallel()
	c := newUpgradeCluster(t, 3)
	for _, begin := range []func(){c.beginUpgrade, c.beginRollback} {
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
		if c.runUntilSettled(); c.s.PlannedPause() != 0 {
			t.Errorf("a pause is planned in stage %s", c.s.Upgrade.Stage)
		}
	}
}

// pauseVerdict returns the verdict of pgctl doctor, and whether the findings name a planned pause.
func pauseVerdict(s failover.State, v failover.View) (verdict string, planned bool) {
	found := failover.Examine(s, v, policy, failover.Group{Confirmed: true})
	found = slices.DeleteFunc(found, func(f failover.Finding) bool { return f.Code == failover.CodeLease }) // upgradeCluster does not simulate leases.
	_, planned = explain.FindPlannedPause(found)
	return finding.Verdict(found), planned
}

func TestUpgrade_pauseIsReportedAsPlanned(t *testing.T) {
	t.Parallel()
	c := newUpgradeCluster(t, 3)
	for _, begin := range []func(){c.beginUpgrade, c.beginRollback} {
		for begin(); c.s.Primary.Access == failover.AccessOpen; {
			c.decide()
		}
		for ; c.s.Primary.Access != failover.AccessOpen; c.decide() {
			if verdict, planned := pauseVerdict(c.s, c.v); verdict != "ok" || !planned {
				t.Fatalf("in phase %s of the %s: %+v", c.s.Op.Phase, c.s.Op.Kind, failover.Examine(c.s, c.v, policy, failover.Group{Confirmed: true}))
			}
		}
		c.runUntilSettled()
		if _, planned := pauseVerdict(c.s, c.v); planned {
			t.Error("the pause is still reported after its end")
		}
	}
}

func TestPlannedPause_becomesAnOutage(t *testing.T) {
	t.Parallel()
	change := func(c *upgradeCluster, id pgcluster.NodeID, do func(*failover.Observation)) {
		o := c.v.Reports[id]
		do(&o)
		c.v.Reports[id] = o
	}
	silence := func(o *failover.Observation) { o.At -= time.Minute }
	for name, tt := range map[string]struct {
		happen           func(c *upgradeCluster)
		upgrade, restore string // The expected verdicts.
	}{
		"nothing":            {func(*upgradeCluster) {}, "ok", "ok"},
		"five minutes pass":  {func(c *upgradeCluster) { c.v.Wall = c.v.Wall.Add(5 * time.Minute) }, "critical", "ok"},
		"an hour passes":     {func(c *upgradeCluster) { c.v.Wall = c.v.Wall.Add(time.Hour) }, "critical", "critical"},
		"a spare node fails": {func(c *upgradeCluster) { change(c, "n1", silence) }, "warning", "warning"},
		"an hour passes with 100 GB": {func(c *upgradeCluster) {
			c.v.Wall = c.v.Wall.Add(time.Hour)
			change(c, "n1", func(o *failover.Observation) { o.Report.DataBytes = 100 << 30 })
		}, "critical", "ok"},
		"the next primary fails": {func(c *upgradeCluster) { change(c, c.s.Op.To, silence) }, "critical", "critical"},
		"both standbys fail": {func(c *upgradeCluster) {
			change(c, "n1", silence)
			change(c, c.s.Op.Sync.Members[0], silence)
		}, "critical", "critical"},
		"a step is stuck": {func(c *upgradeCluster) {
			change(c, "n1", func(o *failover.Observation) { o.Report.Order.Stuck = true })
		}, "critical", "critical"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newUpgradeCluster(t, 3)
			c.beginUpgrade()
			c.runUntilPhase(failover.PhasePromote)
			tt.happen(c)
			for kind, want := range map[failover.Kind]string{failover.KindUpgrade: tt.upgrade, failover.KindRestore: tt.restore, failover.KindFailover: "critical"} { //nolint:exhaustive // a failover stands for the unplanned kinds
				c.s.Op.Kind = kind
				if verdict, planned := pauseVerdict(c.s, c.v); verdict != want || planned != (want != "critical") {
					t.Errorf("%s: the verdict is %s, planned %v; want %s", kind, verdict, planned, want)
				}
			}
		})
	}
}
