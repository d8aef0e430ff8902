package backup

import (
	"os"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestClearRestoredCopy_keepsCopyWhilePostgresIsStopped(t *testing.T) {
	t.Parallel()
	for _, report := range []pgcluster.Report{{Process: pgcluster.ProcessStopped}, {Process: pgcluster.ProcessRunning}} {
		dir := t.TempDir()
		r := New(Options{Site: Site{Report: func() pgcluster.Report { return report }}})
		err := r.clearRestoredCopy(dir)
		_, missing := os.Stat(dir)
		if removed := missing != nil; removed != report.Running() || (err == nil) != removed {
			t.Errorf("PostgreSQL %v: removed = %t, error %v", report.Process, removed, err)
		}
	}
}
