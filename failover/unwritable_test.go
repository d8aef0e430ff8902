package failover_test

import (
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// refusing is a PostgreSQL that has refused writes for d because of its disk.
func refusing(d time.Duration) change {
	return func(r *pgcluster.Report) {
		r.WriteRefused = &pgcluster.Refusal{For: d, Error: "no space left on device", Disk: true}
	}
}

func filled(r *pgcluster.Report) {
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
	ended := func(changes ...change) pgcluster.Report {
		return primary(append([]change{crashed, pledged(2), refusing(long)}, changes...)...)
	}
	runSteps(t, []stepCase{
		{
			name: "F30 the primary's disk is full: a standby takes over", state: steady(),
			view: see(primary(refusing(long)), standby("n2"), standby("n3")), want: handsOver("n2"),
		},
		{
			name: "F30 for a little less: wait", state: steady(),
			view: see(primary(refusing(long-1)), standby("n2"), standby("n3")), want: stays,
		},
		{
			name: "F30 the first standby has no room", state: steady(),
			view: see(primary(refusing(long)), standby("n2", filled), standby("n3")), want: handsOver("n3"),
		},
		{
			name: "F30 the first standby was primary, and could not write: not to and fro", state: steady(),
			view: see(primary(refusing(long)), standby("n2", refusing(long)), standby("n3")), want: handsOver("n3"),
		},
		{
			name: "F30 no standby has room", state: steady(),
			view: see(primary(refusing(long)), standby("n2", filled), standby("n3", refusing(long))), want: stays,
		},
		{
			name: "another primary would refuse them too", state: steady(),
			view: see(primary(refusing(long), func(r *pgcluster.Report) { r.WriteRefused.Disk = false }), standby("n2"), standby("n3")),
			want: stays,
		},
		{
			name: "F38 the cluster is paused", state: until(noon.Add(time.Hour), steady()),
			view: clock(see(primary(refusing(long)), standby("n2"), standby("n3"))), want: stays,
		},
		{
			name: "F30 its stop went wrong, and one standby is missing: it is not started again yet", state: failing(failover.PhaseRecruit),
			view: waited(see(ended(), standby("n2", pledged(2))), time.Second),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 recruit`,
		},
		{
			name: "F30 it had room again, and could write", state: failing(failover.PhaseRecruit),
			view: waited(see(ended(func(r *pgcluster.Report) { r.WriteRefused = nil }), standby("n2", pledged(2))), time.Second),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				failover e2 promote n1 with ANY 1 (n2)
				> n1 lead e2 ANY 1 (n2) barrier true open false`,
		},
		{
			name: "F30 of equals, who has room", state: failing(failover.PhaseRecruit),
			view: see(standby("n2", pledged(2), filled), standby("n3", pledged(2))),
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
	v := see(primary(refusing(0)), standby("n2", filled), standby("n3", filled))
	s := failover.Explain(steady(), v, policy)
	if s.Level != failover.LevelNoWrites || s.Writes != "blocked: "+why || s.Held != "" {
		t.Errorf("at the first refusal: %+v", s)
	}
	v = see(primary(refusing(time.Minute)), standby("n2", filled), standby("n3", filled))
	if s = failover.Explain(steady(), v, policy); !strings.HasPrefix(s.Held, why+"; no standby can take over: ") {
		t.Errorf("held: %q, want that it begins with %q", s.Held, why)
	}
	v = see(primary(), standby("n2", refusing(time.Minute)), standby("n3"))
	if s = failover.Explain(steady(), v, policy); s.Level != failover.LevelDegraded {
		t.Errorf("a standby that could not write as a primary: %+v", s)
	}
}

// withFree is a node with the given free space on a data disk of 100 GB.
func withFree(mb uint64) change {
	return func(r *pgcluster.Report) { r.Disks = []pgcluster.Disk{{Use: "data", Free: mb << 20, Total: 100 << 30}} }
}

func TestStep_disksFillTogether(t *testing.T) {
	t.Parallel()
	const long = 1500 * time.Millisecond
	n2, n3 := standby("n2", pledged(2), withFree(900)), standby("n3", pledged(2), withFree(700))
	ended := primary(crashed, pledged(2), refusing(long), withFree(200))
	runSteps(t, []stepCase{
		{
			name: "the standbys have only a little more space: the primary stays", state: steady(),
			view: see(primary(refusing(long), withFree(200)), standby("n2", withFree(900)), standby("n3", withFree(700))), want: stays,
		},
		{
			name: "the second standby has ample space: it takes over", state: steady(),
			view: see(primary(refusing(long), withFree(200)), standby("n2", withFree(900)), standby("n3", withFree(2048))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				switchover e2 stop n3 with none
				> n1 stop e2`,
		},
		{
			name: "the last operation was long ago: the primary still gets time to stop", state: steady(),
			view: waited(see(primary(refusing(long), withFree(200)), standby("n2"), standby("n3")), time.Hour),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				switchover e2 stop n2 with none
				> n1 stop e2`,
		},
		{
			name: "the primary crashes shortly before the limit: it restarts", state: failing(failover.PhaseRecruit),
			view: waited(see(primary(crashed, pledged(2), withFree(400)), n2, n3), time.Second),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n1 with ANY 1 (n2, n3)
				> n1 lead e2 ANY 1 (n2, n3) barrier true open false`,
		},
		{
			name: "the primary's disk is broken and not full: a standby with little space takes over", state: steady(),
			view: see(primary(refusing(long), withFree(900)), standby("n2", withFree(900)), standby("n3", withFree(700))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
				switchover e2 stop n2 with none
				> n1 stop e2`,
		},
		{
			name: "the primary crashes: it restarts without the long wait", state: failing(failover.PhaseRecruit),
			view: waited(see(ended, n2, n3), time.Second),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n1 with ANY 1 (n2, n3)
				> n1 lead e2 ANY 1 (n2, n3) barrier true open false`,
		},
		{
			name:  "the restart has failed: a standby takes over",
			state: failing(failover.PhaseRecruit, func(op *failover.Operation) { op.Failed = "n1" }),
			view:  see(ended, n2, n3),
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
		v := see(primary(healthyReport, withFree(200), guarded), standby("n2", healthyReport, withFree(200)), standby("n3", healthyReport, withFree(200)))
		v.Wall = examined
		got := findingsText(steady(), v)
		if !strings.Contains(got, "on n1, run sudo pgctl psql -d DATABASE") || strings.Contains(got, "XPD-D014") || strings.Contains(got, "fix the primary") {
			t.Errorf("the primary's own disk is the cause: %t; the findings are\n%s", ownDisk, got)
		}
	}
}
