package backups_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// A single node takes its own backup, tests the backup, and returns to an earlier time.
func TestSingleNode(t *testing.T) {
	t.Parallel()
	faulttest.Slow(t)
	b, began := newBed(t, localcluster.Options{Nodes: 1, SingleNode: true}).start(), time.Now()
	b.awaitFinding("XPD-D101", true)
	b.pgctl("backup", "set", "--yes", "--repository", b.makeRepositoryDir())
	b.awaitFinding("XPD-D101", false)
	if run := b.awaitRun(pgcluster.JobTest, began); run.Error != "" {
		t.Fatalf("the restore test failed: %s", run.Error)
	}
	b.sql("CREATE TABLE kept AS SELECT 1 AS n")
	at := b.awaitNextSecond()
	b.sql("DELETE FROM kept")
	b.pgctl("restore", "--cluster", "--primary", "n1", "--at", at)
	b.ready()
	if n := queryNode[int](b, "n1", "SELECT count(*) FROM kept"); n != 1 {
		t.Errorf("the restored table has %d rows, want 1", n)
	}
	b.await("new exposure epoch, which makes SDKs send the lost exposures again", func() bool {
		return queryNode[bool](b, "n1", "SELECT epoch <> 0 FROM erasure_state")
	})
}
