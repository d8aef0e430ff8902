package writerecovery_test

import (
	"log/slog"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/writerecovery"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// A trigger or a feed records a surviving order again, but nobody repeats its refund from the events API.
func TestRecovery_storesRefundsOfOrdersThatReturn(t *testing.T) {
	t.Parallel()
	placedAt := time.Now().Add(-time.Minute)
	track := func(s site, order string, at time.Time) {
		version := experiment.OrderVersion{Event: purchase("buyer", order, 0, 500)}
		version.OccurredAt, version.CreatedAt = at, time.Now()
		testkit.NoError(t, s.RecordOrders(t.Context(), []experiment.OrderVersion{version}))
	}
	lost, current, h := startExperiment(t).fork()
	for i, order := range []string{"early", "late", "reused", "never"} {
		track(lost, order, placedAt)
		lost.record(purchase("buyer", order, 1+i, -100))
	}
	const refundsSQL = `SELECT string_agg(order_id, ' ' ORDER BY order_id) FROM event WHERE items_total < 0`
	track(current, "early", placedAt)
	track(current, "reused", time.Now())
	current.expectRecovery(lost, h, "event recovered 1", "event from_sql 3", "event order_version 4")
	current.expect(refundsSQL, "early")

	track(current, "late", placedAt)
	task := writerecovery.NewTask(pgtest.DB{Pool: current.pool}, pgstore.NewLateWriter(current.Store), slog.New(slog.DiscardHandler))
	for range 2 { // A step queues the refund, and the next step stores it.
		testkit.NoError(t, task.Step(t.Context()))
	}
	current.expect(refundsSQL, "early late")
	current.expect(`SELECT string_agg(data ->> 'order_id', ' ' ORDER BY data ->> 'order_id') FROM lost_write WHERE outcome = 'from_sql'`, "never reused")
}
