package simulation_test

import (
	"context"
	"path/filepath"
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/internal/released"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// A loaded cluster of release 0.5 or later with two sites, tracked orders, flags, an edge and stored results is upgraded one node at a time,
// and then switches sites. No API request fails, no acknowledged write is lost, and no result or flag value changes.
func TestCompat_twoSites(t *testing.T) { //nolint:paralleltest // see faults_test.go
	slow(t)
	forReleases(t, released.All()[4:], upgradeTwoSites)
}

func upgradeTwoSites(t *testing.T, release released.Release) {
	t.Helper()
	u := newUpgrade(t, release, func(o *localcluster.Options) { o.KeepPostgres, o.Nodes, o.SecondSiteNodes = true, 6, 3 })
	released.Build(t, u.source, u.old, "./cmd/pgctl")
	f := format2{t, u.use(t), "n1"}
	ctx, cancel := context.WithTimeout(t.Context(), 6*faultTimeout)
	defer cancel()

	orders := &storedOrders{orderTable: &orderTable{format2: f}, archiveDir: t.TempDir()}
	orders.create(ctx, filepath.Join(u.old, "pgctl"))
	orders.storeFrozenRun(ctx, filepath.Join(u.old, "xpd"))
	orders.storeRunningRuns(ctx)
	orders.expectStoredResult(ctx)
	flags := f.storeFlags(ctx)
	shopper, spool := newEdgeShopper("ranking_test", "reader"), t.TempDir()

	faulttest.Run(t, f.cluster, faulttest.Rules{Patience: 5 * faultTimeout, Rate: 20}, func(ctx context.Context, s *simulation.Session) error {
		primary, nodes, err := s.Roles(ctx)
		testkit.NoError(t, err)
		slices.Reverse(nodes) // The standby site comes first.
		nodes = append(nodes, primary)
		edge, edgeClient := f.startEdge(ctx, filepath.Join(u.old, "xpd"), spool)
		stop := keepCalling(ctx, t, func(ctx context.Context) error { return shopper.visit(ctx, edgeClient) })
		defer stop()
		expectUnchanged := func(when string, on ...pgcluster.NodeID) {
			orders.expectTableEverywhere(ctx, when)
			orders.expectStoredResult(ctx)
			for _, node := range on {
				testkit.NoError(t, flags.check(ctx, f.newStrictClient(f.on(node).url())))
			}
			testkit.NoError(t, flags.check(ctx, edgeClient))
		}

		testkit.NoError(t, u.startNew())
		for _, id := range nodes {
			testkit.NoError(t, s.Disturb(ctx, "upgrade of "+string(id), func(ctx context.Context) error { return upgradeXPD(ctx, s, id) }))
			expectUnchanged("after the upgrade of "+string(id), id)
		}
		testkit.NoError(t, s.Disturb(ctx, "site switchover", func(ctx context.Context) error {
			runReleasedProgram(ctx, t, f.cluster, clustertest.Program(t, "pgctl"), "site", "switchover", "--yes")
			return f.cluster.WaitReady(ctx)
		}))
		expectUnchanged("after the site switchover", nodes...)
		orders.changeAndExpect(ctx, "after the site switchover")
		stop()

		edge.Kill() // The new edge must send the rest of the old edge's spool.
		edge, edgeClient = f.startEdge(ctx, clustertest.Program(t, "xpd"), spool)
		testkit.NoError(t, flags.check(ctx, edgeClient))
		shopper.expectStored(ctx, t, s.Client)
		return edge.Stop(ctx)
	})
}
