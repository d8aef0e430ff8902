package failover_test

import (
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func archivingOff(r *pgcluster.Report) { r.Pending = []string{"archive_mode"} }

// Each flaw has the same effect on a local switchover and on a site switchover, and blocks no failover and no promotion.
func TestFitness(t *testing.T) {
	t.Parallel()
	forced := policy
	forced.ForceSwitchover = true
	for _, tt := range []struct {
		flaw      reportChange
		text      string
		isRefused bool
	}{
		{diskFull, "the disk is full: /pg has 3 MB free", true},
		{archivingOff, "WAL archiving is off", true},
		{func(r *pgcluster.Report) { r.Backups = &pgcluster.BackupReport{Problem: "no route"} }, "repository /b is unusable", true},
		{localeMissing, "locale de_DE.UTF-8 (database shop) is missing", false},
		{func(r *pgcluster.Report) { r.LacksLegacyZones = true }, "US/Eastern", false},
	} {
		local, standby, active := onlySite(), standbySite(), activeSite()
		for _, f := range []*siteFixture{local, standby} {
			f.s.Backups = newBackupCluster(t).s.Backups
			f.change("n2", tt.flaw)
			f.change("n3", tt.flaw)
		}
		report := failover.ReportSite(standby.s, 1, standby.v, policy, true)
		active.peer.Missing, active.peer.Unfit = report.Missing, report.Unfit
		for _, p := range []failover.Policy{policy, forced} {
			expect := func(name, refusal string, warnings []string, err error) {
				t.Helper()
				wantRefusal := tt.isRefused && !p.ForceSwitchover
				text := strings.Join(warnings, "\n")
				if wantRefusal {
					text = refusal
				}
				if (err != nil) != wantRefusal || !strings.Contains(text, tt.text) || strings.Contains(refusal, "--force") != wantRefusal {
					t.Errorf("%s, forced %t: refusal %q, warnings %q, error %v; want %q", name, p.ForceSwitchover, refusal, warnings, err, tt.text)
				}
			}
			plan := failover.PlanSwitchover(local.s, local.v, p, "")
			_, err := failover.Switchover(local.s, local.v, p, "", "")
			expect("switchover", plan.Refused, plan.Warnings, err)
			sitePlan := failover.PlanSiteSwitchover(active.s, active.v, p)
			_, err = failover.SwitchSite(active.s, active.v, p, "")
			expect("site switchover", sitePlan.Refused, sitePlan.Warnings, err)
		}
		if plan := failover.PlanFailover(local.s, local.v, policy, ""); plan.To == "" {
			t.Errorf("%s: the failover is refused: %s", tt.text, plan.Refused)
		}
		if plan := failover.PlanSitePromotion(standby.s, standby.v, policy); plan.Refused != "" || !strings.Contains(strings.Join(plan.Warnings, "\n"), tt.text) {
			t.Errorf("%s: promotion = %+v, want only a warning", tt.text, plan)
		}
	}
}

func TestFitness_prefersTheNodeThatArchives(t *testing.T) {
	t.Parallel()
	s, v := newBackupCluster(t).s, newView(primary(), standby("n2", archivingOff), standby("n3"))
	for _, plan := range []failover.Plan{failover.PlanFailover(s, v, policy, ""), failover.PlanSwitchover(s, v, policy, "")} {
		if plan.To != "n3" {
			t.Errorf("the %s promotes %q, want n3", plan.Kind, plan.To)
		}
	}
}

func TestSitePlans_warnAboutTheEndOfSynchronousReplication(t *testing.T) {
	t.Parallel()
	for _, copies := range []int{1, 2} {
		active, standby := activeSite(), standbySite()
		active.peer.Copies, standby.s.SingleNode = copies, copies == 1
		for _, plan := range []failover.SitePlan{failover.PlanSiteSwitchover(active.s, active.v, policy), failover.PlanSitePromotion(standby.s, standby.v, policy)} {
			if strings.Contains(strings.Join(plan.Warnings, "\n"), "synchronous replication") != (copies == 1) {
				t.Errorf("with %d copies of each commit, the warnings are %q", copies, plan.Warnings)
			}
		}
	}
}

func TestExamine_comparesTimeZones(t *testing.T) {
	t.Parallel()
	lacks := func(r *pgcluster.Report) { r.LacksLegacyZones = true }
	if got := formatFindings(steadyState(), newView(primary(), standby("n2", lacks), standby("n3"))); !strings.Contains(got, "XPD-D037 warning n2") {
		t.Errorf("a standby with fewer zones than the primary is missing from\n%s", got)
	}
	if got := formatFindings(steadyState(), newView(primary(lacks), standby("n2", lacks), standby("n3"))); strings.Contains(got, "XPD-D037") {
		t.Errorf("the primary lacks the zones too, but the findings are\n%s", got)
	}
}

func TestAdvanceBackups_primaryDoesNotArchive(t *testing.T) {
	t.Parallel()
	for name, halt := range map[string]reportChange{"restart": archivingOff, "ALTER SYSTEM": func(r *pgcluster.Report) { r.Backups.Overridden = true }} {
		c := newBackupCluster(t)
		c.s.Backups.Plan.TestEvery = 0
		c.advanceAndExpectJob(time.Second, "full n2")
		c.finishJob(pgcluster.JobResult{Oldest: c.wall})
		halt(c.nodes["n1"])
		c.advanceAndExpectJob(time.Minute, "")
		if got := formatFindings(c.s, c.view()); !strings.Contains(got, "XPD-D118 critical n1") || !strings.Contains(got, name) {
			t.Errorf("%s: the findings are\n%s", name, got)
		}
		if failover.IsArchiving(c.s, c.view(), 1) || !c.s.Backups.RestorableSince(1).IsZero() {
			t.Errorf("%s: the restorable period still reaches the present", name)
		}
		c.nodes["n1"].Pending, c.nodes["n1"].Backups.Overridden = nil, false
		c.advanceAndExpectJob(time.Minute, "incremental n2")
		c.finishJob(pgcluster.JobResult{})
		if c.expectFindings(""); !failover.IsArchiving(c.s, c.view(), 1) || len(c.s.Backups.Gaps) != 1 {
			t.Errorf("%s: after archiving has resumed, the backup state is %+v", name, c.s.Backups)
		}
	}
}

func TestLogicalSlotLost_inASiteSwitchover(t *testing.T) {
	t.Parallel()
	old := stoppedSite()
	old.s.LogicalSlots = &failover.LogicalSlots{Epoch: 1, Names: []string{"cdc"}}
	old.s, _ = failover.Decide(old.s, old.v, policy)
	f := standbySite().with(receiveHandover)
	f.peer.Shared = failover.ReportSite(old.s, 1, old.v, policy, true).Shared
	f.s, _ = failover.Decide(f.s, f.v, policy)

	opened := activeSite()
	opened.s.LogicalSlots = f.s.LogicalSlots
	opened.change("n1", func(r *pgcluster.Report) { r.LogicalSlotsIn = 1 })
	opened.s, _ = failover.Decide(opened.s, opened.v, policy)
	if got := formatFindings(opened.s, opened.v); !strings.Contains(got, "XPD-D041 warning : logical slot cdc") {
		t.Errorf("the lost slot is missing from\n%s", got)
	}
}

func TestExamine_logicalSlotWithoutStandby(t *testing.T) {
	t.Parallel()
	s := steadyState()
	s.Members = s.Members[:1]
	got := formatFindings(s, newView(primary(func(r *pgcluster.Report) { r.LogicalSlots = []string{"cdc"} })))
	if !strings.Contains(got, "add a standby in this site") || strings.Contains(got, "copy_logical_slots") {
		t.Errorf("the findings are\n%s", got)
	}
}
