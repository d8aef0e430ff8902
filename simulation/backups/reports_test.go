package backups_test

import (
	"testing"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/internal/enginetest"
)

// The columnar copies hold rows that the restore discards. One node is down meanwhile, and returns after further writes.
func TestRestore_rebuildsColumnarCopies(t *testing.T) {
	t.Parallel()
	faulttest.Slow(t)
	program := enginetest.Program(t)
	b, _ := startWithBackups(t, 1)
	addBuyer := func() enginetest.Buyer {
		buyer, err := enginetest.AddBuyer(b.timeoutContext(), b.Cluster, program)
		testkit.NoError(b.t, err)
		return buyer
	}
	testkit.NoError(b.t, simulation.Install(t.Context(), b.client(), simulation.Samples()))
	addBuyer()
	target := b.awaitNextSecond()
	discarded := addBuyer()
	testkit.NoError(b.t, enginetest.CheckReports(b.timeoutContext(), b.Cluster))

	down := b.Members()[0].ID
	if down == b.primary() {
		down = b.Members()[1].ID
	}
	testkit.NoError(b.t, b.KillNode(b.timeoutContext(), down))
	b.pgctl("restore", "--cluster", "--primary", string(b.primary()), "--at", target)
	testkit.NoError(b.t, enginetest.CheckReports(b.timeoutContext(), b.Cluster, down))
	for range 50 { // These transactions reuse the IDs of the discarded transactions.
		b.sql("SELECT pg_current_xact_id()")
	}
	testkit.NoError(b.t, b.StartNode(down))
	b.ready()
	addBuyer()
	testkit.NoError(b.t, enginetest.CheckReports(b.timeoutContext(), b.Cluster))
	testkit.NoError(b.t, discarded.AwaitAbsence(b.timeoutContext()))
}
