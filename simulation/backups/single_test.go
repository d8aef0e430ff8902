package backups_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// A single node takes its own backup, tests the backup, and returns to an earlier time. The restore names what it revives.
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
	ctx, c, key := b.timeoutContext(), b.client(), simulation.Samples()[0].Key
	testkit.NoError(t, simulation.Install(ctx, c, simulation.Samples()))
	var links []experiment.Link
	for _, name := range []string{"kept", "lake"} {
		link, err := c.Links().Share(ctx, experiment.Link{Experiment: key, ExpiresAt: time.Now().Add(time.Hour)})
		testkit.NoError(t, err)
		links = append(links, link)
		_, err = c.Sinks().Add(ctx, pipeline.Addition{Sink: pipeline.Sink{Name: name, To: t.TempDir()}})
		testkit.NoError(t, err)
	}
	b.sql("CREATE SUBSCRIPTION feed CONNECTION 'host=/nonexistent' PUBLICATION feed WITH (connect = false)", "ALTER SUBSCRIPTION feed ENABLE")
	at := b.awaitNextSecond()
	testkit.NoError(t, c.Links().End(ctx, key, links[1].ID))
	_, err := c.Sinks().Remove(ctx, "lake")
	testkit.NoError(t, err)
	testkit.Must(c.Sinks().Pause(ctx, "kept"))(t)
	_, err = c.Sinks().Add(ctx, pipeline.Addition{Sink: pipeline.Sink{Name: "later", To: t.TempDir()}})
	testkit.NoError(t, err)
	b.sql("DELETE FROM kept")
	b.expect(0, []string{"restore", "--cluster", "--primary", "n1", "--at", at}, "xpd link delete: "+key+" "+links[1].ID+";",
		"xpd sink delete: lake;", "xpd sink list: kept;", "xpd sink create: later.", "feed (database")
	b.ready()
	if n := queryNode[int](b, "n1", "SELECT count(*) FROM kept"); n != 1 {
		t.Errorf("the restored table has %d rows, want 1", n)
	}
	if b.awaitFinding("XPD-D119", true); queryNode[bool](b, "n1", "SELECT subenabled FROM pg_subscription") {
		t.Error("the subscription has resumed after the restore")
	}
	b.await("new exposure epoch, which makes SDKs send the lost exposures again", func() bool {
		return queryNode[bool](b, "n1", "SELECT epoch <> 0 FROM erasure_state")
	})
}
