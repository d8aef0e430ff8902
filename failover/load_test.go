package failover_test

import (
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestExamine_load(t *testing.T) {
	t.Parallel()
	slow := func(n2, n3 time.Duration) reportChange {
		return func(r *pgcluster.Report) { r.Senders[0].Slow, r.Senders[1].Slow = n2, n3 }
	}
	exhausted := func(p95 time.Duration) reportChange {
		return func(r *pgcluster.Report) {
			r.Pool = &pgcluster.PoolUse{Size: 16, Holders: []pgcluster.PoolHolder{{Name: "GET /v1/series", Count: 15, Longest: time.Second}}}
			r.Requests = &pgcluster.Requests{Count: 10, P95: p95}
		}
	}
	fills := func(percent uint64, in time.Duration) reportChange {
		return func(r *pgcluster.Report) {
			r.Disks = []pgcluster.Disk{{Use: "data", Path: "/pg", Free: percent << 30, Total: 100 << 30, FullIn: in}}
		}
	}
	const ms = time.Millisecond
	for name, tt := range map[string]struct {
		change       reportChange
		wantPrefixes []string // The beginning of each expected finding.
		wantText     string
	}{
		"one standby is a little slow": {slow(0, 500*ms), nil, ""},
		"one is slow":                  {slow(0, time.Second), []string{"XPD-D051 warning n3"}, "commits do not wait for this standby"},
		"both are a little":            {slow(300*ms, 500*ms), []string{"XPD-D051 warning n2", "XPD-D051 warning n3"}, "every commit waits 0.3 s"},
		"both are":                     {slow(time.Second, time.Second), []string{"XPD-D051 critical n2", "XPD-D051 critical n3"}, "CPU load of n3"},
		"the pool":                     {exhausted(20 * ms), []string{"XPD-D052 warning n1"}, "send fewer concurrent GET /v1/series"},
		"the pool, and pages wait":     {exhausted(time.Second), []string{"XPD-D052 critical n1"}, "15 by GET /v1/series"},
		"a large disk is copied to":    {fills(60, 10*time.Minute), nil, ""},
		"a disk lasts":                 {fills(20, 9*time.Hour), nil, ""},
		"it fills":                     {fills(20, 3*time.Hour), []string{"XPD-D012 warning n1"}, "full in 3h"},
		"it fills fast":                {fills(20, 9*time.Minute), []string{"XPD-D012 critical n1"}, "full in 9m"},
	} {
		got := formatFindings(steadyState(), newView(primary(healthyReport, tt.change), standby("n2", healthyReport), standby("n3", healthyReport)))
		ok := strings.Count(got, "\n") == len(tt.wantPrefixes) && strings.Contains(got, tt.wantText)
		for _, begin := range tt.wantPrefixes {
			ok = ok && strings.Contains(got, begin)
		}
		if !ok {
			t.Errorf("%s: want %q with %q, got\n%s", name, tt.wantPrefixes, tt.wantText, got)
		}
	}
}
