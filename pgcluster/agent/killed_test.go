package agent_test

import (
	"path/filepath"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

// The agent distinguishes a crash from an external shutdown. Log lines and the exit status of an earlier server process
// must not affect the result.
func TestAgent_tellsAKilledServerFromOneThatWasShutDown(t *testing.T) {
	t.Parallel()
	n := startCluster(t, 1, false)[0]
	stop := func(mode string) func() {
		return func() {
			runAsPostgres(t, "pg_ctl", "-D", filepath.Join(n.opts.Dir, "pg", "data"), "-w", "-m", mode, "stop")
		}
	}
	for i, tt := range []struct {
		how      string
		end      func()
		byOthers bool
	}{
		{"a fast shutdown", stop("fast"), true},
		{"an immediate shutdown", stop("immediate"), true},
		{"kill -9", n.kill9, false},
	} {
		tt.end()
		r := n.awaitReport("the end", pgcluster.Report.Down)
		if r.Process != pgcluster.ProcessCrashed || r.ByOthers != tt.byOthers {
			t.Errorf("after %s the server is reported as %s, shut down by others: %v", tt.how, r.Process, r.ByOthers)
		}
		epoch := uint64(2 + i)
		n.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(epoch, 20), Barrier: true, Open: true})
	}
}
