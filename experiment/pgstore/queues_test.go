package pgstore_test

import (
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
)

// pgctl top combines the queue status with pg_stat_activity, so both must classify a waiting commit as a write.
func TestQueues_agreeWithPostgreSQL(t *testing.T) {
	t.Parallel()
	cluster, pool := newPair(t)
	s := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, s, "page")
	storetest.MustRun(t, s, storetest.EvenSplit("button", "page", 0, experiment.SlotCount))
	cluster.Stop(1)
	answered := make(chan error, 1)
	go func() {
		_, err := s.Treatments(t.Context(), storetest.User(1), nil)
		answered <- err
	}()
	cluster.WaitUntil(0, "SELECT count(*) = 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
	var shown string
	if err := pool.QueryRow(t.Context(), "SELECT query FROM pg_stat_activity WHERE wait_event = 'SyncRep'").Scan(&shown); err != nil {
		t.Error(err)
	}
	for _, q := range pgstore.Queues(s) {
		if reads, ok := pgstore.OfQueues(shown); q.Carried > 0 && (!ok || reads != q.Reads) {
			t.Errorf("%+v waits in %q, for which OfQueues reports queue = %t and reads = %t", q, shown, ok, reads)
		}
	}
	cluster.Start(1)
	if err := <-answered; err != nil {
		t.Error(err)
	}
}
