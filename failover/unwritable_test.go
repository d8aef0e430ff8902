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
