package versions_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// upgradeFault is a fault, other than a kill of the primary alone, in a phase of an upgrade or a rollback.
type upgradeFault struct {
	kind  failover.Kind
	phase failover.Phase
	what  string
}

// TestUpgrade_mishaps interrupts upgrades and rollbacks with a power failure on all hosts, the loss of the third node,
// the loss of the new primary, and a cancellation. Finally, a node that is configured for the old version joins.
func TestUpgrade_mishaps(t *testing.T) { //nolint:paralleltest // the test needs the whole machine
	faulttest.Slow(t)
	b := startOnPostgres15(t, localcluster.Options{})
	b.installSampleData(1000)
	b.sql("CREATE TABLE notes (n serial PRIMARY KEY)")
	up, undo := failover.KindUpgrade, failover.KindUndo
	for i, m := range []upgradeFault{
		{up, failover.PhaseConvert, "cancel"},
		{up, failover.PhaseConvert, "third"},
		{up, failover.PhaseConvert, "power"},
		{up, failover.PhasePromote, "power"},
		{undo, failover.PhaseDrain, "power"},
		{undo, failover.PhaseDrain, "cancel"},
		{undo, failover.PhasePromote, "power"},
		{up, failover.PhasePromote, "third"},
		{undo, failover.PhasePromote, "source"},
		{up, failover.PhasePromote, "source"},
	} {
		b.sql("SET synchronous_commit = on", "INSERT INTO notes DEFAULT VALUES")
		u := m.run(b)
		t.Logf("%v: %s", m, u.Text)
		if u.Stage == failover.StageUpgraded {
			b.checkVersionAndData(b.targetMajor)
		} else {
			b.checkVersionAndData("15")
		}
		if got := b.sql("SELECT count(*) FROM notes"); got != strconv.Itoa(i+1) {
			t.Fatalf("after %v there are %s notes of %d", m, got, i+1)
		}
	}
	_, err := b.AddNode(b.timeoutContext(), localcluster.Newcomer{})
	testkit.NoError(b.t, err)
	b.checkVersionAndData(b.targetMajor)
}

// run starts the operation, injects the fault, and returns the final status.
func (m upgradeFault) run(b *bed) failover.UpgradeStatus {
	b.t.Helper()
	ctx, upgrades := b.timeoutContext(), b.client().Upgrades()
	if is := m.awaitOperationEnd(b).Stage == failover.StageUpgraded; is != (m.kind == failover.KindUndo) { // The previous fault came too late to have its intended outcome.
		b.expect(true, map[bool]string{true: "upgrade -y --undo", false: "upgrade -y --no-check --max-pause 5m --to " + b.targetMajor}[is])
		testkit.NoError(b.t, b.WaitReady(ctx))
		m.awaitOperationEnd(b)
	}
	var err error
	if major, _ := strconv.Atoi(b.targetMajor); m.kind == failover.KindUpgrade {
		_, err = upgrades.Begin(ctx, major, 5*time.Minute, "")
	} else {
		_, err = upgrades.Undo(ctx, 5*time.Minute, "")
	}
	testkit.NoError(b.t, err)
	victims := m.inject(ctx, b, upgrades)
	if m.what == "source" { // The other nodes must continue without the killed node.
		_, err := b.WaitStatus(ctx, "another primary", func(s failover.Status) bool { return s.Op == nil && s.Primary != victims[0] })
		testkit.NoError(b.t, err)
	}
	for _, id := range victims {
		testkit.NoError(b.t, b.StartNode(id))
	}
	testkit.NoError(b.t, b.WaitReady(ctx))
	return m.awaitOperationEnd(b)
}

func (upgradeFault) awaitOperationEnd(b *bed) (u failover.UpgradeStatus) {
	b.t.Helper()
	upgrades := b.client().Upgrades()
	b.await("its end", func() bool {
		var err error
		u, err = upgrades.Status(b.timeoutContext())
		return err == nil && !u.Busy() && !u.Fragile
	})
	return u
}

// inject waits for the phase, injects the fault, and returns the killed nodes.
func (m upgradeFault) inject(ctx context.Context, b *bed, upgrades client.Upgrades) (victims []pgcluster.NodeID) {
	b.t.Helper()
	var op failover.Operation
	var first pgcluster.NodeID
	c := b.client()
	testkit.NoError(b.t, poll.Until(ctx, 3*time.Millisecond, func(ctx context.Context) (bool, error) {
		now, err := c.Cluster(ctx)
		if err != nil || now.Op == nil {
			return op.ID != 0, err
		}
		if op = *now.Op; first == "" {
			first = op.From
		}
		return slices.ContainsFunc(op.Steps, func(p failover.PhaseTime) bool { return p.Phase == m.phase }), nil
	}))
	for _, n := range b.Members() {
		if m.what == "power" || (m.what == "source" && n.ID == op.To) || (m.what == "third" && n.ID != op.To && n.ID != first) {
			victims = append(victims, n.ID)
			testkit.NoError(b.t, b.KillNode(ctx, n.ID))
		}
	}
	if m.what == "cancel" {
		if _, err := upgrades.Cancel(ctx, ""); err != nil && !strings.Contains(fmt.Sprint(err), "refused") { // It may be too late to cancel.
			b.t.Fatal(err)
		}
	}
	return victims
}
