package outbox

import (
	"testing"

	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestRunner_resendsARefusedBatch(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	m := b.addSink("lake")
	b.expectSinkMatches("lake")
	m.refuses.Store(2)
	b.insertEvents(3)
	b.expectSinkMatches("lake")
}

func TestRunner_resendsAnUnconfirmedBatchUnderItsID(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	m := b.addSink("lake")
	b.expectSinkMatches("lake")
	m.losesNextAck.Store(true)
	b.insertEvents(3)
	b.expectSinkMatches("lake")
	batches, _ := m.copyContents()
	ids, deliveries := map[string]bool{}, 0
	for _, batch := range batches {
		if len(batch.Records) == 3 && batch.Records[0].Table.Name == "events" {
			ids[batch.ID], deliveries = true, deliveries+1
		}
	}
	if len(ids) != 1 || deliveries < 2 {
		t.Errorf("the events arrived %d times, with the batch IDs %v; want a repetition with one ID", deliveries, ids)
	}
}

func TestRunner_keepsChangesForTheSlowestSink(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.addSink("fast")
	b.addSink("slow")
	b.expectSinkMatches("slow")
	testkit.NoError(b.t, b.Pause(t.Context(), "slow", true))
	for range 3 { // The Runner deletes delivered changes in every round.
		b.insertEvents(2)
		b.expectSinkMatches("fast")
	}
	testkit.NoError(b.t, b.Pause(t.Context(), "slow", false))
	b.expectSinkMatches("slow")
}

func TestRunner_reportsTheWarningOfASink(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.sink("lake").warning = "the disk is not synced"
	b.addSink("lake")
	s := b.awaitStatus("lake", isCaughtUp)
	if remarks := s.Remarks(); len(remarks) != 1 || remarks[0] != "warning: the disk is not synced" || s.State() != "streaming" {
		t.Errorf("the sink is %s, with the remarks %q", s.State(), remarks)
	}
}
