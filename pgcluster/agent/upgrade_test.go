package agent_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// A link order can arrive again after xpd has restarted. The cluster may already have committed the upgrade and rely on
// this node's new data, so the node must not rebuild that data.
func TestAgent_repeatedLinkKeepsTheNewData(t *testing.T) {
	t.Parallel()
	nodes := newNodesWith(t, 2, func(o *agent.Options) {
		o.Peer = func(context.Context, pgcluster.NodeID, string, io.Reader, io.Writer) error {
			return errors.New("the source has already switched to the new data")
		}
	})
	initCluster(nodes, true)
	primary, standby := nodes[0], nodes[1]
	primary.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 1)})
	end := primary.awaitReport("its final position", func(r pgcluster.Report) bool { return r.Shut() && r.PositionKnown }).Position
	step := pgcluster.UpgradeOrder{ID: 3, Step: pgcluster.StepConvert, Source: "n3", End: end}
	standby.runOrder(pgcluster.Order{Kind: pgcluster.OrderUpgrade, Stamp: stamp(2, 2), Upgrade: step})

	// Leave the files of a completed link step. A real link step needs a second PostgreSQL version.
	standby.stopAgent(false)
	stateFile, newData := filepath.Join(standby.opts.Dir, "agent.json"), filepath.Join(standby.opts.Dir, "pg", "data.new")
	state, err := os.ReadFile(stateFile)
	state = bytes.ReplaceAll(state, []byte(`"prepared":3`), []byte(`"prepared":3,"ready":3`)) // Each save appends a line, and the last line counts.
	catalog := filepath.Join(newData, "catalog")
	if err := errors.Join(err, os.WriteFile(stateFile, state, 0o600), os.Mkdir(newData, 0o777), os.WriteFile(catalog, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	standby.startAgent()

	step.Step = pgcluster.StepLink
	standby.submitOrder(pgcluster.Order{Kind: pgcluster.OrderUpgrade, Stamp: stamp(2, 3), Upgrade: step})
	r := standby.awaitReport("the end of the link step", func(r pgcluster.Report) bool {
		return r.Order.Upgrade == step && (r.Order.Done || r.Order.Error != "")
	})
	if _, err := os.Stat(catalog); err != nil || r.Order.Error != "" {
		t.Errorf("the new data: %v; the order's error: %q", err, r.Order.Error)
	}
}
