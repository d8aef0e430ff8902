package modelstore_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
)

func (n *node) get() client.Model {
	n.t.Helper()
	m, err := n.models.Get(n.t.Context(), together)
	must(n.t, err)
	return m
}

func TestRollback(t *testing.T) {
	t.Parallel()
	n := grocer(t)
	other := start(t, n.Pool, false)
	n.many(20, "spam")
	n.ahead.Add(int64(6 * time.Hour))
	await(t, "training by the clock", func() bool { return other.items("new", 1)[0] == "spam" })

	m, err := other.models.Serve(t.Context(), together, 1)
	must(t, err)
	same(t, "state", m.State, "held")
	same(t, "after going back", other.items("new", 1), []string{"milk"})
	await(t, "way back on the node that trains", func() bool { return n.items("new", 1)[0] == "milk" })

	m = n.train(together)
	same(t, "versions", [2]int{m.Serving.Version, m.Other.Version}, [2]int{3, 1})
	same(t, "stored versions", n.count(`SELECT count(DISTINCT run) FROM model_part`), 2)

	n.ahead.Add(int64(100 * 24 * time.Hour))
	await(t, "failure for want of events", func() bool { return n.get().State == "failing" })
	same(t, "the version that serves on", n.ask("new", together, 1).Version, 3)

	must(t, n.models.Remove(t.Context(), together))
	same(t, "parts", n.count(`SELECT count(*) FROM model_part`), 0)
}

// The first node does not even learn that it is no longer the one.
func TestTrainingOutlivesItsPrimary(t *testing.T) {
	t.Parallel()
	old := grocer(t)
	held := make(chan struct{})
	old.reading.Store(&held)
	_, err := old.models.Train(t.Context(), together)
	must(t, err)
	await(t, "training", func() bool { return old.read.Load() == 2 })

	old.many(20, "new")
	next := start(t, old.Pool, true)
	await(t, "version of the next node", func() bool { return old.items("ann", 1)[0] == "new" })
	next.here.Store(false)
	old.reading.Store(nil)
	close(held)
	old.train(client.ModelMostPopular) // so the first one is over
	if m := old.get(); m.State != "serving" || m.Serving.Version != 2 || m.Serving.Items != 6 {
		t.Errorf("%+v, %+v: want the version of the next node", m, m.Serving)
	}
}

func TestDamagedVersion(t *testing.T) {
	t.Parallel()
	n := grocer(t)
	n.train(client.ModelMostPopular)
	_, err := n.Pool.Exec(t.Context(), `UPDATE model_part SET data = substr(data, 1, 100) WHERE model = $1`, together)
	must(t, err)
	other := start(t, n.Pool, false)
	same(t, "versions", [2]int{other.ask("ann", together, 1).Version, other.ask("ann", client.ModelMostPopular, 1).Version}, [2]int{0, 1})
	n.train(together)
	await(t, "mended model", func() bool { return other.ask("ann", together, 1).Version == 2 })
}
