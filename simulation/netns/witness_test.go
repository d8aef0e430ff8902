package netns_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/faulttest"
)

// This test is like TestF12_cutFromBothStandbysOnly, but cuts whole links. The leader is a witness that every node can
// reach.
func TestF12_cutFromBothStandbysButNotFromTheWitness(t *testing.T) { //nolint:paralleltest // see above
	skipUnlessSlow(t)
	if err := shared.close(); err != nil { // one cluster at a time
		t.Fatal(err)
	}
	b := &bed{witnesses: 1}
	t.Cleanup(b.remove)
	report := b.runUnderLoad(t, faulttest.Rules{Hung: slowFailoverTimeout}, func(ctx context.Context, r faultRun) error {
		witness := r.Cluster.Members()[dataNodes].ID
		if err := r.forceLeader(ctx, witness); err != nil {
			return err
		}
		return r.Disturb(ctx, "F12 primary cut from both standbys, not from the witness that leads", func(ctx context.Context) error {
			primary, standbys, err := r.Roles(ctx)
			if err != nil {
				return err
			}
			standbys = slices.DeleteFunc(standbys, func(id pgcluster.NodeID) bool { return id == witness })
			err = r.Failover(ctx, func() error {
				return errors.Join(r.Cut(ctx, primary, standbys[0]), r.Cut(ctx, primary, standbys[1]))
			})
			if err != nil {
				return err
			}
			return r.repair(ctx, nil)
		})
	})
	faulttest.ExpectMove(t, report, true)
}

// forceLeader makes the node the Raft leader. It blocks the vote requests of all other nodes until that node has won.
func (r faultRun) forceLeader(ctx context.Context, id pgcluster.NodeID) error {
	for _, from := range r.Cluster.Members() {
		for _, to := range r.Cluster.Members() {
			if from.ID != id && from.ID != to.ID {
				if err := r.Block(ctx, from.ID, pgcluster.DefaultRaftPort, to.ID); err != nil {
					return err
				}
			}
		}
	}
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		st, err := r.Client.Cluster(ctx)
		if err != nil {
			return err
		}
		if st.Leader == id {
			return r.Unblock(ctx)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for %s to lead: %w", id, ctx.Err())
		case <-tick.C:
		}
	}
}
