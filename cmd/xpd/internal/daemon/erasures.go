package daemon

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/erasure"
	"github.com/xpd-platform/xpd/pgcluster"
)

// firstReportTimeout is how long a node that has just started waits for the report of the primary's node.
const firstReportTimeout = 3 * time.Second

// newErasureSyncer returns the syncer of the erasure ledger. It uses the pools directly, because d.database waits for the syncer.
func newErasureSyncer(d *daemon) *erasure.Syncer {
	o := erasure.Options{
		Dir: d.Dir, Database: pgstore.NewErasureLedger(d.pools), Logger: d.Logger,
		// Every erasure changes the exposure epoch, and only a new primary can lack an erasure. Both values are in memory.
		Version: func(ctx context.Context) (string, error) {
			snap, err := d.service.Store.Definitions(ctx)
			if err != nil {
				return "", err
			}
			return fmt.Sprint(d.pools.Target().Epoch, snap.ExposureEpoch()), nil
		},
		PeerAhead: func(micros int64) string {
			s, _ := d.raft.State()
			return string(findPeerWithLaterErasure(d.Node, s, d.controller.View(), micros))
		},
	}
	for i := range pgcluster.MaxRepositories {
		o.Repositories = append(o.Repositories, erasure.Repository{
			Name: func() string {
				s := d.membership.state.Load()
				if s.Backups == nil || s.Backups.Plan == nil || i >= len(s.Backups.Plan.Repositories) || !d.isPrimary() {
					return ""
				}
				return s.Backups.Plan.Repositories[i].String()
			},
			Merge: func(ctx context.Context, l erasure.Ledger) (erasure.Ledger, error) {
				return d.backups.runner.MergeErasures(ctx, i+1, l)
			},
		})
	}
	return erasure.NewSyncer(o)
}

// findPeerWithLaterErasure returns a node that knows of an erasure after the given time and is able to apply that erasure, or "".
// After a disaster recovery only the primary's node has the ledger, so that node also counts while its first report is due.
func findPeerWithLaterErasure(self pgcluster.NodeID, s failover.State, v failover.View, micros int64) pgcluster.NodeID {
	for _, p := range failover.Peers(self, s, v, nil) {
		o, seen := v.Reports[p.Node]
		if !seen && p.Node == s.Primary.Node && v.Now-v.Since < firstReportTimeout {
			return p.Node
		}
		if p.Hears() && o.Report.LatestErasure > micros && !slices.Contains(o.Report.Unreached, s.Primary.Node) {
			return p.Node
		}
	}
	return ""
}
