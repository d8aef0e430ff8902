package outbox

import "testing"

func TestRunner_resendsARefusedBatch(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	m := b.add("lake")
	b.expect("lake")
	m.refuses.Store(2)
	b.fill(3)
	b.expect("lake")
}

func TestRunner_resendsAnUnconfirmedBatchUnderItsID(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	m := b.add("lake")
	b.expect("lake")
	m.unsure.Store(true)
	b.fill(3)
	b.expect("lake")
	batches, _ := m.all()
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
	b := newBed(t)
	b.add("fast")
	b.add("slow")
	b.expect("slow")
	b.must(b.Pause(t.Context(), "slow", true))
	for range 3 { // The Runner deletes delivered changes in every round.
		b.fill(2)
		b.expect("fast")
	}
	b.must(b.Pause(t.Context(), "slow", false))
	b.expect("slow")
}

func TestRunner_reportsTheWarningOfASink(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.sink("lake").warning = "the disk is not synced"
	b.add("lake")
	s := b.await("lake", caughtUp)
	if remarks := s.Remarks(); len(remarks) != 1 || remarks[0] != "warning: the disk is not synced" || s.State() != "streaming" {
		t.Errorf("the sink is %s, with the remarks %q", s.State(), remarks)
	}
}
