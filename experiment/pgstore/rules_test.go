package pgstore_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/experiment/targeting"
)

func TestRules_compiledOnceOutsideTheLock(t *testing.T) {
	t.Parallel()
	pool := newDB(t)
	var mu sync.Mutex
	compiled := map[string]int{}
	node := func(name string) *pgstore.Store {
		o := options(pool)
		o.Compile = func(text string) (experiment.Rule, error) {
			mu.Lock()
			defer mu.Unlock()
			compiled[name+": "+text]++
			if count(t, pool, `SELECT count(*) FROM pg_locks l JOIN pg_database d ON d.oid = l.database
				WHERE datname = current_database() AND locktype = 'advisory' AND mode = 'ExclusiveLock'`) > 0 {
				t.Errorf("%s is compiled while new units wait for the definitions", text)
			}
			return targeting.Rules()(text)
		}
		return start(t, o)
	}
	s := node("first")
	mustLayer(t, s, "page")
	for i, key := range []string{"old", "fresh"} {
		d := half(key, "page", 5000*i, 5000*(i+1))
		d.Eligible = key + " == 1"
		mustRun(t, s, d)
	}
	mustMove(t, s, "old", experiment.StateStopped)
	mustMove(t, s, "old", experiment.StateArchived)
	mustTreat(t, node("later"), user(1), "old")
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

// Segments that each ask the one before twice must not double the work with each.
func TestRules_segmentsOfSegments(t *testing.T) {
	t.Parallel()
	var asked atomic.Int64
	o := options(newDB(t))
	o.Compile = func(text string) (experiment.Rule, error) {
		rule, err := targeting.Rules()(text)
		return countedRule{rule, &asked}, err
	}
	s := start(t, o)
	mustLayer(t, s, "page")
	d := half("button", "page", 0, 10_000)
	d.Eligible = `unit.type == "user"`
	for i := range 12 {
		if _, err := s.Targets().PutSegment(t.Context(), experiment.Segment{Key: fmt.Sprint("s", i), Rule: d.Eligible}, 0); err != nil {
			t.Fatal(err)
		}
		d.Eligible = fmt.Sprintf(`segment("s%d") && segment("s%[1]d")`, i)
	}
	mustRun(t, s, d)
	if got := mustTreat(t, s, user(1), "button"); got.Reason != experiment.ReasonAssigned || asked.Load() > 100 {
		t.Errorf("%s after %d rules were asked, want a treatment after a few dozen", got.Reason, asked.Load())
	}
}
