package pgstore_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
	"github.com/xpd-platform/xpd/experiment/targeting"
)

func TestRules_compiledOnceOutsideTheLock(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	var mu sync.Mutex
	compiled := map[string]int{}
	node := func(name string) *pgstore.Store {
		o := storetest.Options(pool)
		o.Compile = func(text string) (experiment.Rule, error) {
			mu.Lock()
			defer mu.Unlock()
			compiled[name+": "+text]++
			if storetest.Count(t, pool, `SELECT count(*) FROM pg_locks l JOIN pg_database d ON d.oid = l.database
				WHERE datname = current_database() AND locktype = 'advisory' AND mode = 'ExclusiveLock'`) > 0 {
				t.Errorf("%s is compiled while new units wait for the definitions", text)
			}
			return targeting.Rules()(text)
		}
		return storetest.Start(t, o)
	}
	s := node("first")
	storetest.MustLayer(t, s, "page")
	for i, key := range []string{"old", "fresh"} {
		d := storetest.EvenSplit(key, "page", 5000*i, 5000*(i+1))
		d.Eligible = key + " == 1"
		storetest.MustRun(t, s, d)
	}
	storetest.MustMove(t, s, "old", experiment.StateStopped)
	storetest.MustMove(t, s, "old", experiment.StateArchived)
	storetest.MustDecide(t, node("later"), storetest.User(1), "old")
	mu.Lock()
	defer mu.Unlock()
	if diff := cmp.Diff(map[string]int{"first: old == 1": 1, "first: fresh == 1": 1, "later: fresh == 1": 1}, compiled); diff != "" {
		t.Errorf("times compiled (-want +got):\n%s", diff)
	}
}

type countedRule struct {
	experiment.Rule

	asked *atomic.Int64
}

func (r countedRule) Match(f experiment.Facts) (bool, error) {
	r.asked.Add(1)
	return r.Rule.Match(f)
}

// Each segment refers to the previous segment twice. The evaluation cost must not grow exponentially with the depth.
func TestRules_segmentsOfSegments(t *testing.T) {
	t.Parallel()
	var asked atomic.Int64
	o := storetest.Options(storetest.NewDB(t))
	o.Compile = func(text string) (experiment.Rule, error) {
		rule, err := targeting.Rules()(text)
		return countedRule{rule, &asked}, err
	}
	s := storetest.Start(t, o)
	storetest.MustLayer(t, s, "page")
	d := storetest.EvenSplit("button", "page", 0, 10_000)
	d.Eligible = `unit.type == "user"`
	for i := range 12 {
		if _, err := s.PutSegment(t.Context(), experiment.Segment{Key: fmt.Sprint("s", i), Rule: d.Eligible}, 0); err != nil {
			t.Fatal(err)
		}
		d.Eligible = fmt.Sprintf(`segment("s%d") && segment("s%[1]d")`, i)
	}
	storetest.MustRun(t, s, d)
	if got := storetest.MustDecide(t, s, storetest.User(1), "button"); got.Reason != experiment.ReasonAssigned || asked.Load() > 100 {
		t.Errorf("%s after %d rule evaluations, want a treatment after a few dozen", got.Reason, asked.Load())
	}
}
