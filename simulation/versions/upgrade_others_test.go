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
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// mishap is something else than the end of the primary, in a phase of an upgrade or its undoing.
type mishap struct {
	kind  failover.Kind
	phase failover.Phase
	what  string
}

// TestUpgrade_mishaps has all hosts lose their power, a third one fail, the new primary stay away
// and people change their mind. Then a node joins that was told to run the old version.
func TestUpgrade_mishaps(t *testing.T) { //nolint:paralleltest // it takes the whole machine
	faulttest.Slow(t)
	b := on15(t, localcluster.Options{})
	b.installSampleData(1000)
	b.sql("CREATE TABLE notes (n serial PRIMARY KEY)")
	up, undo := failover.KindUpgrade, failover.KindUndo
	for i, m := range []mishap{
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
		u := m.play(b)
		t.Logf("%v: %s", m, u.Text)
		if u.Stage == failover.StageUpgraded {
			b.runs(b.to)
		} else {
			b.runs("15")
		}
		if got := b.sql("SELECT count(*) FROM notes"); got != strconv.Itoa(i+1) {
			t.Fatalf("after %v there are %s notes of %d", m, got, i+1)
		}
	}
	_, err := b.AddNode(b.timeoutContext(), localcluster.Newcomer{})
	b.must(err)
	b.runs(b.to)
}

// play returns how it has ended.
func (m mishap) play(b *bed) failover.UpgradeStatus {
	b.t.Helper()
	ctx, upgrades := b.timeoutContext(), b.client().Upgrades()
	if is := m.ended(b).Stage == failover.StageUpgraded; is != (m.kind == failover.KindUndo) { // the one before came too late
		b.expect(true, map[bool]string{true: "upgrade -y --undo", false: "upgrade -y --no-check --max-pause 5m --to " + b.to}[is])
		b.must(b.WaitReady(ctx))
		m.ended(b)
	}
	var err error
	if major, _ := strconv.Atoi(b.to); m.kind == failover.KindUpgrade {
		_, err = upgrades.Begin(ctx, major, 5*time.Minute, "")
	} else {
		_, err = upgrades.Undo(ctx, 5*time.Minute, "")
	}
	b.must(err)
	victims := m.strike(ctx, b, upgrades)
	if m.what == "source" { // the others go on without it
		_, err := b.WaitStatus(ctx, "another primary", func(s failover.Status) bool { return s.Op == nil && s.Primary != victims[0] })
		b.must(err)
	}
	for _, id := range victims {
		b.must(b.StartNode(id))
	}
	b.must(b.WaitReady(ctx))
	return m.ended(b)
}

func (mishap) ended(b *bed) (u failover.UpgradeStatus) {
	b.t.Helper()
	upgrades := b.client().Upgrades()
	b.await("its end", func() bool {
		var err error
		u, err = upgrades.Status(b.timeoutContext())
		return err == nil && !u.Busy() && !u.Fragile
	})
	return u
}

// strike returns whom it has killed.
func (m mishap) strike(ctx context.Context, b *bed, upgrades client.Upgrades) (victims []pgcluster.NodeID) {
	b.t.Helper()
	var op failover.Operation
	var first pgcluster.NodeID
	c := b.client()
	b.must(poll.Until(ctx, 3*time.Millisecond, func(ctx context.Context) (bool, error) {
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
			b.must(b.KillNode(ctx, n.ID))
		}
	}
	if m.what == "cancel" {
		if _, err := upgrades.Cancel(ctx, ""); err != nil && !strings.Contains(fmt.Sprint(err), "refused") { // it may be too late
			b.t.Fatal(err)
		}
	}
	return victims
}
