package modelstore_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func (n *node) getModel() client.Model {
	n.t.Helper()
	m, err := n.models.Get(n.t.Context(), together)
	testkit.NoError(n.t, err)
	return m
}

func TestRollback(t *testing.T) {
	t.Parallel()
	n := startGroceryNode(t)
	other := startNode(t, n.Pool, false)
	n.recordPurchases(20, "spam")
	n.ahead.Add(int64(6 * time.Hour))
	testkit.Await(t, "scheduled training", func() bool { return other.fetchItems("new", 1)[0] == "spam" })

	m, err := other.models.Serve(t.Context(), together, 1)
	testkit.NoError(t, err)
	checkEqual(t, "state", m.State, "held")
	checkEqual(t, "after the rollback", other.fetchItems("new", 1), []string{"milk"})
	testkit.Await(t, "rollback on the training node", func() bool { return n.fetchItems("new", 1)[0] == "milk" })

	m = n.trainModel(together)
	checkEqual(t, "versions", [2]int{m.Serving.Version, m.Other.Version}, [2]int{3, 1})
	checkEqual(t, "stored versions", n.queryCount(`SELECT count(DISTINCT run) FROM model_part`), 2)

	n.ahead.Add(int64(100 * 24 * time.Hour))
	testkit.Await(t, "failure due to missing events", func() bool { return n.getModel().State == "failing" })
	checkEqual(t, "the version that keeps serving", n.fetchRecommendations("new", together, 1).Version, 3)

	testkit.NoError(t, n.models.Remove(t.Context(), together))
	checkEqual(t, "parts", n.queryCount(`SELECT count(*) FROM model_part`), 0)
}

// The old node never learns that it is no longer the primary. Its late training must not replace the version from the new primary.
func TestTrainingOutlivesItsPrimary(t *testing.T) {
	t.Parallel()
	old := startGroceryNode(t)
	held := make(chan struct{})
	old.reading.Store(&held)
	_, err := old.models.Train(t.Context(), together)
	testkit.NoError(t, err)
	testkit.Await(t, "training", func() bool { return old.read.Load() == 2 })

	old.recordPurchases(20, "new")
	next := startNode(t, old.Pool, true)
	testkit.Await(t, "version of the next node", func() bool { return old.fetchItems("ann", 1)[0] == "new" })
	next.here.Store(false)
	old.reading.Store(nil)
	close(held)
	old.trainModel(client.ModelMostPopular) // Trainings run one at a time, so the blocked training has ended after this call.
	if m := old.getModel(); m.State != "serving" || m.Serving.Version != 2 || m.Serving.Items != 6 {
		t.Errorf("%+v, %+v: want the version of the next node", m, m.Serving)
	}
}

func TestDamagedVersion(t *testing.T) {
	t.Parallel()
	n := startGroceryNode(t)
	n.trainModel(client.ModelMostPopular)
	_, err := n.Pool.Exec(t.Context(), `UPDATE model_part SET data = substr(data, 1, 100) WHERE model = $1`, together)
	testkit.NoError(t, err)
	other := startNode(t, n.Pool, false)
	checkEqual(t, "versions", [2]int{other.fetchRecommendations("ann", together, 1).Version, other.fetchRecommendations("ann", client.ModelMostPopular, 1).Version}, [2]int{0, 1})
	n.trainModel(together)
	testkit.Await(t, "retrained model", func() bool { return other.fetchRecommendations("ann", together, 1).Version == 2 })
}
