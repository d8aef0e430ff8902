package failover_test

import (
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// refusingWrites marks a PostgreSQL that has refused writes for d because its disk is full.
func refusingWrites(d time.Duration) reportChange {
	return func(r *pgcluster.Report) {
		r.WriteRefused = &pgcluster.Refusal{For: d, Error: "no space left on device", Disk: true}
	}
}

func lowDiskSpace(r *pgcluster.Report) {
	r.Disks = []pgcluster.Disk{{Use: "data", Free: 60 << 20, Total: 512 << 20}, {Use: "state", Free: 1 << 30, Total: 1 << 30}}
}

func TestStep_writesRefused(t *testing.T) {
	t.Parallel()
	const long = 1500 * time.Millisecond
	handsOver := func(to string) string {
		return `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				switchover e2 stop ` + to + ` with none
				> n1 stop e2`
	}
	ended := func(changes ...reportChange) pgcluster.Report {
		return primary(append([]reportChange{crashed, pledged(2), refusingWrites(long)}, changes...)...)
	}
	runSteps(t, []stepCase{
		{
			name: "F30 the primary's disk is full: a standby takes over", state: steadyState(),
			view: newView(primary(refusingWrites(long)), standby("n2"), standby("n3")), want: handsOver("n2"),
		},
		{
			name: "F30 for a little less: wait", state: steadyState(),
			view: newView(primary(refusingWrites(long-1)), standby("n2"), standby("n3")), want: primaryUnchanged,
		},
		{
			name: "F30 the first standby has no room", state: steadyState(),
			view: newView(primary(refusingWrites(long)), standby("n2", lowDiskSpace), standby("n3")), want: handsOver("n3"),
		},
		{
			name: "F30 the first standby was primary, and could not write: not to and fro", state: steadyState(),
			view: newView(primary(refusingWrites(long)), standby("n2", refusingWrites(long)), standby("n3")), want: handsOver("n3"),
		},
		{
			name: "F30 no standby has room", state: steadyState(),
			view: newView(primary(refusingWrites(long)), standby("n2", lowDiskSpace), standby("n3", refusingWrites(long))), want: primaryUnchanged,
		},
		{
			name: "another primary would refuse them too", state: steadyState(),
			view: newView(primary(refusingWrites(long), func(r *pgcluster.Report) { r.WriteRefused.Disk = false }), standby("n2"), standby("n3")),
			want: primaryUnchanged,
		},
		{
			name: "F38 the cluster is paused", state: pausedUntil(noon.Add(time.Hour), steadyState()),
			view: atNoon(newView(primary(refusingWrites(long)), standby("n2"), standby("n3"))), want: primaryUnchanged,
		},
		{
			name: "F30 its stop went wrong, and one standby is missing: it is not started again yet", state: failoverState(failover.PhaseRecruit),
			view: withPhaseAge(newView(ended(), standby("n2", pledged(2))), time.Second),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit`,
		},
		{
			name: "F30 it had room again, and could write", state: failoverState(failover.PhaseRecruit),
			view: withPhaseAge(newView(ended(func(r *pgcluster.Report) { r.WriteRefused = nil }), standby("n2", pledged(2))), time.Second),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 promote n1 with ANY 1 (n2)
				> n1 lead e2 ANY 1 (n2) barrier true open false`,
		},
		{
			name: "F30 of equals, who has room", state: failoverState(failover.PhaseRecruit),
			view: newView(standby("n2", pledged(2), lowDiskSpace), standby("n3", pledged(2))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n3 with ANY 1 (n2)
				> n3 lead e2 ANY 1 (n2) barrier true open false`,
		},
	})
}

func TestExplain_writesRefused(t *testing.T) {
	t.Parallel()
	const why = "n1 refuses writes: no space left on device"
	v := newView(primary(refusingWrites(0)), standby("n2", lowDiskSpace), standby("n3", lowDiskSpace))
	s := failover.Explain(steadyState(), v, policy)
	if s.Level != failover.LevelNoWrites || s.Writes != "blocked: "+why || s.Held != "" {
		t.Errorf("at the first refusal: %+v", s)
	}
	v = newView(primary(refusingWrites(time.Minute)), standby("n2", lowDiskSpace), standby("n3", lowDiskSpace))
	if s = failover.Explain(steadyState(), v, policy); !strings.HasPrefix(s.Held, why+"; no standby can take over: ") {
		t.Errorf("held: %q, want that it begins with %q", s.Held, why)
	}
	v = newView(primary(), standby("n2", refusingWrites(time.Minute)), standby("n3"))
	if s = failover.Explain(steadyState(), v, policy); s.Level != failover.LevelDegraded {
		t.Errorf("a standby that could not write as a primary: %+v", s)
	}
}

// withFreeSpace gives a node mb megabytes of free space on a data disk of 100 GB.
func withFreeSpace(mb uint64) reportChange {
	return func(r *pgcluster.Report) { r.Disks = []pgcluster.Disk{{Use: "data", Free: mb << 20, Total: 100 << 30}} }
}

func TestStep_disksFillTogether(t *testing.T) {
	t.Parallel()
	const long = 1500 * time.Millisecond
	n2, n3 := standby("n2", pledged(2), withFreeSpace(900)), standby("n3", pledged(2), withFreeSpace(700))
	ended := primary(crashed, pledged(2), refusingWrites(long), withFreeSpace(200))
	runSteps(t, []stepCase{
		{
			name: "the standbys have only a little more space: the primary stays", state: steadyState(),
			view: newView(primary(refusingWrites(long), withFreeSpace(200)), standby("n2", withFreeSpace(900)), standby("n3", withFreeSpace(700))), want: primaryUnchanged,
		},
		{
			name: "the second standby has ample space: it takes over", state: steadyState(),
			view: newView(primary(refusingWrites(long), withFreeSpace(200)), standby("n2", withFreeSpace(900)), standby("n3", withFreeSpace(2048))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				switchover e2 stop n3 with none
				> n1 stop e2`,
		},
		{
			name: "the last operation was long ago: the primary still gets time to stop", state: steadyState(),
			view: withPhaseAge(newView(primary(refusingWrites(long), withFreeSpace(200)), standby("n2"), standby("n3")), time.Hour),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				switchover e2 stop n2 with none
				> n1 stop e2`,
		},
		{
			name: "the primary crashes shortly before the limit: it restarts", state: failoverState(failover.PhaseRecruit),
			view: withPhaseAge(newView(primary(crashed, pledged(2), withFreeSpace(400)), n2, n3), time.Second),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n1 with ANY 1 (n2, n3)
				> n1 lead e2 ANY 1 (n2, n3) barrier true open false`,
		},
		{
			name: "the primary's disk is broken and not full: a standby with little space takes over", state: steadyState(),
			view: newView(primary(refusingWrites(long), withFreeSpace(900)), standby("n2", withFreeSpace(900)), standby("n3", withFreeSpace(700))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				switchover e2 stop n2 with none
				> n1 stop e2`,
		},
		{
			name: "the primary crashes: it restarts without the long wait", state: failoverState(failover.PhaseRecruit),
			view: withPhaseAge(newView(ended, n2, n3), time.Second),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n1 with ANY 1 (n2, n3)
				> n1 lead e2 ANY 1 (n2, n3) barrier true open false`,
		},
		{
			name:  "the restart has failed: a standby takes over",
			state: failoverState(failover.PhaseRecruit, func(op *failover.Operation) { op.Failed = "n1" }),
			view:  newView(ended, n2, n3),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n2 with ANY 1 (n3)
				> n2 lead e2 ANY 1 (n3) barrier true open false`,
		},
	})
}

func TestExamine_saysHowToDropData(t *testing.T) {
	t.Parallel()
	for _, ownDisk := range []bool{true, false} {
		guarded := func(r *pgcluster.Report) {
			r.WriteRefused = &pgcluster.Refusal{For: time.Minute, Error: "disk space is low", Disk: ownDisk, Guarded: true}
		}
		v := newView(primary(healthyReport, withFreeSpace(200), guarded), standby("n2", healthyReport, withFreeSpace(200)), standby("n3", healthyReport, withFreeSpace(200)))
		v.Wall = examinedAt
		got := formatFindings(steadyState(), v)
		if !strings.Contains(got, "on n1, run sudo pgctl psql -d DATABASE") || strings.Contains(got, "XPD-D014") || strings.Contains(got, "fix the primary") {
			t.Errorf("the primary's own disk is the cause: %t; the findings are\n%s", ownDisk, got)
		}
	}
}
