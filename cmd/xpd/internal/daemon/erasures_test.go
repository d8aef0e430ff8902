package daemon

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestFindPeerWithLaterErasure(t *testing.T) {
	t.Parallel()
	s := failover.State{Members: []pgcluster.Member{{ID: "n1"}, {ID: "n2"}, {ID: "n3"}}}
	s.Primary.Node = "n3"
	for name, c := range map[string]struct {
		uptime, age time.Duration
		report      pgcluster.Report
		want        pgcluster.NodeID
	}{
		"the primary has not reported yet":  {want: "n3"},
		"an older release":                  {uptime: time.Hour},
		"the erasure is applied":            {uptime: time.Hour, report: pgcluster.Report{LatestErasure: 5}},
		"the erasure is missing":            {uptime: time.Hour, report: pgcluster.Report{LatestErasure: 6}, want: "n2"},
		"the peer is down":                  {uptime: time.Hour, age: time.Minute, report: pgcluster.Report{LatestErasure: 6}},
		"the peer cannot reach the primary": {uptime: time.Hour, report: pgcluster.Report{LatestErasure: 6, Unreached: []pgcluster.NodeID{"n3"}}},
	} {
		v := failover.View{Now: c.uptime, Reports: map[pgcluster.NodeID]failover.Observation{"n2": {Report: c.report, At: c.uptime - c.age}}}
		if got := findPeerWithLaterErasure("n1", s, v, 5); got != c.want {
			t.Errorf("%s: waits for %q, want %q", name, got, c.want)
		}
	}
}
