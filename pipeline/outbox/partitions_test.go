package outbox

import (
	"testing"

	"github.com/xpd-platform/xpd/internal/testkit"
)

// A backfill reads every partition of the event table, and changes in any partition reach the sink as changes of events.
func TestSink_coversEventPartitions(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.insertEvents(10)
	b.exec(`SELECT start_event_partition('event_1')`)
	b.exec(`
INSERT INTO event_intake (id, unit_key, type, occurred_at, received_at, order_id)
SELECT gen_random_uuid(), gen_random_uuid(), 'view', now(), now(), repeat('x', 1500) FROM generate_series(1, 3000)`) // The rows need more than one chunk.
	old, err := b.simulateVisit(t.Context(), 1)
	testkit.NoError(b.t, err)
	b.exec(`SELECT start_event_partition('event_2')`)
	b.addSink("lake")
	b.expectSinkMatches("lake")

	_, err = b.simulateVisit(t.Context(), 2)
	testkit.NoError(b.t, err)
	b.insertEvents(10)
	testkit.NoError(b.t, b.shop.VoidEvent(t.Context(), old))
	_, err = b.shop.ForgetUnit(t.Context(), unit(1))
	testkit.NoError(b.t, err)
	b.expectSinkMatches("lake")
}
