package sites

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// assign requests a user's treatments from one node.
func (b bed) assign(id pgcluster.NodeID, user string) error {
	c, err := b.NodeClient(id)
	testkit.NoError(b.t, err)
	_, err = c.Treatments(b.t.Context(), client.Unit{Type: "user", ID: user})
	return err
}

// promote promotes a site, and logs the time until an API write succeeds there.
func (b bed) promote(site string) {
	b.t.Helper()
	began := time.Now()
	b.pgctl(site, "site promote --yes")
	b.await("an API write succeeds", func() bool { return b.assign(b.nodesOf(site)[0], "promoted-"+began.Format(time.TimeOnly)) == nil })
	b.t.Logf("site %s acknowledged a write %s after the command", site, time.Since(began).Round(time.Millisecond))
}

// The load's checks allow no lost write, so the site is lost in two steps: its commits stop, and its hosts die once the standby
// site has those commits. TestPromotion_withSplitBrain covers lost writes.
func TestPromotion_afterLossOfSite(t *testing.T) { //nolint:paralleltest // a cluster needs the whole machine
	b := startOnHosts(t)
	defer b.forbidClones()()
	b.runUnderLoad(true, func(step step) {
		for range 4 {
			step("site lost, other site promoted", func() {
				active, standby := b.roles()
				primary := b.statusOf(active).Primary
				for _, id := range b.nodesOf(active, primary) {
					testkit.NoError(b.t, b.KillNode(t.Context(), id))
				}
				b.awaitQuery(b.nodesOf(standby), "SELECT pg_last_wal_receive_lsn() >= '"+b.query(primary, "SELECT pg_current_wal_flush_lsn()")+"'", "t")
				b.cutLink()
				testkit.NoError(b.t, b.KillNode(t.Context(), primary))
				b.promote(standby)
				b.restoreLinks()
				for _, id := range b.nodesOf(active) {
					testkit.NoError(b.t, b.StartNode(id))
				}
			})
		}
		step("promotion that fences a reachable site", func() { b.promote(west) })
	})
}

// The old site keeps running, fails over, and archives its new timeline in the repository that both sites use.
func TestPromotion_withSplitBrain(t *testing.T) { //nolint:paralleltest // see above
	b := startOnHosts(t)
	testkit.NoError(b.t, simulation.Install(t.Context(), b.clientOf(west), simulation.Samples()))
	b.enableBackups()
	defer b.forbidClones()()
	const stored = "SELECT count(*) FROM unit WHERE id = 'lost'"
	b.cutLink()
	testkit.NoError(b.t, b.assign("n1", "lost"))
	b.pgctl(east, "switchover --yes")
	// pg_rewind 15 cannot rewind a standby whose last checkpoint precedes its timeline, so xpd would clone that standby.
	const checkpointSQL = "CHECKPOINT; SELECT timeline_id FROM pg_control_checkpoint()"
	timeline := b.query(b.statusOf(east).Primary, checkpointSQL)
	b.awaitQuery(b.nodesOf(east), checkpointSQL, timeline)
	b.promote(west)
	b.awaitOutput(west, "doctor", "XPD-D115")
	oldPrimary, primary := b.statusOf(east).Primary, b.statusOf(west).Primary
	b.query(oldPrimary, "SELECT pg_switch_wal()")
	b.expectQuery(oldPrimary, stored, "1")

	b.restoreLinks()
	b.awaitQuery(slices.Concat(b.nodesOf(east), b.nodesOf(west)), "SELECT count(finished_at) FROM recovery", "3")
	b.awaitHealthy()
	if saved, _ := filepath.Glob(filepath.Join(b.Dir(), string(oldPrimary), "pg", "diverged", "*", "0*")); len(saved) == 0 {
		t.Error("the old primary did not keep its unreplicated WAL")
	}
	b.expectQuery(primary, stored, "1")
	b.pgctl(west, "backup test")
	b.pgctl(west, "site switchover --yes")
	b.awaitHealthy()
	b.pgctl(east, "backup now")
	b.pgctl(east, "backup test")
}

// The original site's restores must not follow the timeline of a site that was promoted and then discarded.
func TestPromotion_ofDiscardedSite(t *testing.T) { //nolint:paralleltest // see above
	b := startOnHosts(t)
	b.enableBackups()
	b.cutLink()
	b.promote(west)
	b.pgctl(west, "restore --latest --to /nonexistent --dry-run") // The preview archives the site's WAL.
	b.pgctl(east, "site remove --yes")
	b.restoreLinks()
	b.awaitOutput(east, "doctor", "site west accepts writes too")
	b.awaitOutput(west, "doctor", "site east accepts writes too")
	for _, id := range b.nodesOf(west) {
		testkit.NoError(b.t, b.KillNode(t.Context(), id))
	}
	b.awaitOutput(east, "restore --latest --cluster --dry-run", fmt.Sprintf("WAL of timeline %d.", b.timelineOf("n1")))
	b.pgctl(east, "backup now")
	b.awaitOutput(east, "doctor", "XPD-D116")
}

// A client that has reached the promoted site must not fail over to the old site, unless the promoted site is discarded.
func TestPromotion_clientAvoidsUnfencedSite(t *testing.T) { //nolint:paralleltest // see above
	b := bed{t: t, Cluster: clustertest.Start(t, localcluster.Options{Nodes: 2, SecondSiteNodes: 1}, "")}
	testkit.NoError(b.t, simulation.Install(t.Context(), b.clientOf(east), simulation.Samples()))
	b.awaitQuery(b.nodesOf(west), "SELECT count(*) FROM run", strconv.Itoa(len(simulation.Samples())))
	both, err := b.Client()
	testkit.NoError(b.t, err)
	assign := func(ctx context.Context, user string) error {
		_, err := both.Treatments(ctx, client.Unit{Type: "user", ID: user})
		return err
	}
	testkit.NoError(b.t, b.KillNode(t.Context(), "n1"))
	b.promote(west)
	testkit.NoError(b.t, assign(t.Context(), "in-west"))
	testkit.NoError(b.t, b.KillNode(t.Context(), "n2"))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	early := make(chan error, 1)
	go func() { early <- assign(ctx, "during-start") }()
	testkit.NoError(b.t, b.StartNode("n1"))
	b.await("the old site accepts the writes of other clients", func() bool { return b.assign("n1", "unaware") == nil })

	done, retries := make(chan error, 1), both.Stats().Retries
	go func() { done <- assign(ctx, "waiting") }()
	b.await("the client has tried both sites", func() bool { return len(done) > 0 || both.Stats().Retries > retries+4 })
	b.expectQuery("n1", "SELECT count(*) FROM unit WHERE id = 'waiting'", "0")
	if len(early) > 0 {
		t.Errorf("a request from during the old site's start has ended with the error %v", <-early)
	}
	b.pgctl(east, "site remove --yes")
	testkit.NoError(b.t, <-done)
}

func (b bed) timelineOf(id pgcluster.NodeID) pgcluster.Timeline {
	s, err := b.Status(b.t.Context(), id)
	testkit.NoError(b.t, err)
	return s.Floor.Timeline
}

// Only the tests with single-node sites run in CI.
func TestSingleNodeSites(t *testing.T) { //nolint:paralleltest // see above
	b := bed{t: t, Cluster: clustertest.Start(t, localcluster.Options{Nodes: 2, SecondSiteNodes: 1, Secure: true}, "")}
	b.pgctl(west, "reclone --yes n2")
	b.awaitHealthy()
	defer b.forbidClones()()
	testkit.NoError(b.t, simulation.Install(t.Context(), b.clientOf(west), simulation.Samples()))
	testkit.NoError(b.t, b.assign("n2", "forwarded"))
	b.pgctl(east, "settings set --yes work_mem=9MB")
	b.awaitQuery(b.nodesOf(west), "SHOW work_mem", "9MB")
	b.pgctl(west, "settings set --yes --k 0")
	if out := b.tryPgctl(west, "settings set --yes work_mem=10MB"); !strings.Contains(out, "standby site") {
		t.Errorf("a change of the settings in the standby site: %s", out)
	}

	b.pgctl(west, "site switchover --yes")
	b.awaitHealthy()
	testkit.NoError(b.t, b.KillNode(t.Context(), "n2"))
	b.promote(east)
	testkit.NoError(b.t, b.StartNode("n2"))
	b.awaitHealthy()
	paused, err := b.clientOf(west).MoveExperiment(t.Context(), simulation.Samples()[0].Key, client.Pause, 0)
	if err != nil || paused.Version < 1_000_000 {
		t.Errorf("the first version after the promotion is %d, %v; want a number that the lost site cannot have used", paused.Version, err)
	}
	b.awaitQuery(b.nodesOf(west), "SELECT count(*) FROM unit WHERE id = 'forwarded' OR id LIKE 'promoted%'", "2")

	b.pgctl(east, "site remove --yes")
	b.await("the standby site stops forwarding", func() bool { return b.statusOf(west).Level == failover.LevelNoWrites })
	b.awaitQuery(b.nodesOf(east), "SELECT count(*) FROM pg_replication_slots", "0")
}
