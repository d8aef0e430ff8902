package pgstore_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
)

func mustAlias(tb testing.TB, s *pgstore.Store, from, to experiment.Unit) {
	tb.Helper()
	if err := s.Alias(tb.Context(), from, to); err != nil {
		tb.Fatal(err)
	}
}

// awaitTreatment polls until u gets the given treatment. Another node can take half a second to learn of an alias.
func awaitTreatment(tb testing.TB, s *pgstore.Store, u experiment.Unit, key, treatment string) {
	tb.Helper()
	for deadline := time.Now().Add(30 * time.Second); ; {
		d := storetest.MustDecide(tb, s, u, key)
		if d.Treatment == treatment {
			return
		}
		if time.Now().After(deadline) {
			tb.Fatalf("%s still gets %+v, want %s", u.ID, d, treatment)
		}
	}
}

func visitor(i int) experiment.Unit {
	return experiment.Unit{Type: "user", ID: fmt.Sprintf("anon-%d", i)}
}

// otherVisitor returns the first visitor, starting at number from, that does not get the given treatment.
func otherVisitor(tb testing.TB, s *pgstore.Store, key, treatment string, from int) experiment.Unit {
	tb.Helper()
	for i := from; ; i++ {
		if d := storetest.MustDecide(tb, s, visitor(i), key); d.Treatment != treatment {
			return visitor(i)
		}
	}
}

// A visitor who signs in keeps the treatment, on every node and under either ID.
func TestAlias(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	s, other := storetest.Start(t, storetest.Options(pool)), storetest.Start(t, storetest.Options(pool))
	ctx := t.Context()
	storetest.MustLayer(t, s, "page")
	storetest.MustRun(t, s, storetest.EvenSplit("button", "page", 0, experiment.SlotCount))
	storetest.MustLayer(t, s, "later")

	// A new user inherits the visitor's treatment.
	seen := storetest.MustDecide(t, s, visitor(0), "button")
	mustAlias(t, s, visitor(0), storetest.User(1))
	if d := storetest.MustDecide(t, s, storetest.User(1), "button"); d.Treatment != seen.Treatment || d.Reason != experiment.ReasonAssigned {
		t.Errorf("after sign-in, the user gets %+v, but saw %s before", d, seen.Treatment)
	}
	if n := storetest.Count(t, pool, "SELECT count(*) FROM assignment_conflict"); n != 0 {
		t.Errorf("%d conflicts for a user who had only one treatment", n)
	}

	// The user signs in on a second device that has a different treatment. The earlier assignment wins.
	storetest.MustDecide(t, other, storetest.User(1), "button")
	device := otherVisitor(t, other, "button", seen.Treatment, 1)
	mustAlias(t, s, device, storetest.User(1))
	if d := storetest.MustDecide(t, s, device, "button"); d.Treatment != seen.Treatment {
		t.Errorf("the other device gets %+v, want %s", d, seen.Treatment)
	}
	awaitTreatment(t, other, device, "button", seen.Treatment)
	if n := storetest.Count(t, pool, "SELECT count(*) FROM assignment_conflict WHERE unit_key = $1", [16]byte(storetest.User(1).Key())); n != 1 {
		t.Errorf("%d conflicts for a user who had both treatments, want 1", n)
	}

	// An experiment that starts later assigns the merged identity once, whichever ID is requested first.
	storetest.MustRun(t, s, storetest.EvenSplit("cart", "later", 0, experiment.SlotCount))
	first := storetest.MustDecide(t, s, device, "cart").Treatment
	awaitTreatment(t, other, device, "cart", first) // The other node may not have loaded the experiment yet.
	for _, u := range []experiment.Unit{device, storetest.User(1), visitor(0)} {
		for _, node := range []*pgstore.Store{other, s} {
			d := storetest.MustDecide(t, node, u, "cart")
			if d.Reason != experiment.ReasonAssigned || d.Treatment != first {
				t.Errorf("%s gets %+v, want %s like the other IDs", u.ID, d, first)
			}
		}
	}
	if n := storetest.Count(t, pool, "SELECT count(*) FROM assignment a JOIN run r ON r.id = a.run_id JOIN experiment e ON e.id = r.experiment_id WHERE e.key = 'cart'"); n != 1 {
		t.Errorf("%d assignments for one merged identity, want 1", n)
	}

	// Another user signs in on the first device. The device's ID stays with the first user.
	if err := s.Alias(ctx, visitor(0), storetest.User(2)); !errors.Is(err, experiment.ErrOtherPerson) {
		t.Errorf("Alias() of an ID of another user = %v, want ErrOtherPerson", err)
	}
	mustAlias(t, s, visitor(0), storetest.User(1)) // Repeating an alias is harmless.
	mustAlias(t, s, storetest.User(1), visitor(0)) // The reverse alias is harmless too.
	if err := s.Alias(ctx, visitor(0), experiment.Unit{Type: "device", ID: "d"}); invalidField(err) != "to.type" {
		t.Errorf("ids of two types = %v", err)
	}
}

// A merged identity keeps its treatment when an import gives one of its IDs a different treatment.
func TestAlias_import(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	s := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, s, "page")
	storetest.MustRun(t, s, storetest.EvenSplit("button", "page", 0, experiment.SlotCount))
	mustAlias(t, s, visitor(1), storetest.User(1))
	has := storetest.MustDecide(t, s, storetest.User(1), "button").Treatment
	other := map[string]string{"green": "control", "control": "green"}[has]
	in := experiment.AssignmentImport{Experiment: "button", UnitType: "user", Rows: []experiment.ImportedAssignment{
		{Unit: visitor(1), Treatment: other, At: time.Now().Add(-time.Hour)}, {Unit: visitor(2), Treatment: other},
	}}
	got, err := s.ImportAssignments(t.Context(), in)
	if err != nil || got.Inserted != 1 || len(got.Rejected) != 1 {
		t.Errorf("ImportAssignments() = %+v, %v, want the first row rejected", got, err)
	}
	if d := storetest.MustDecide(t, s, visitor(1), "button"); d.Treatment != has {
		t.Errorf("after the import the merged identity gets %+v, want %s", d, has)
	}
	if n := storetest.Count(t, pool, "SELECT count(*) FROM assignment_conflict"); n != 1 {
		t.Errorf("%d conflicts, want 1 for the merged identity", n)
	}
}

// Aliases are refused while an older node runs, because that node would enroll each ID separately.
func TestAlias_olderNodes(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	s := storetest.Start(t, storetest.Options(pool))
	older, err := pgx.ConnectConfig(t.Context(), pool.Config().ConnConfig)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = older.Close(t.Context()) })
	if _, err := older.Exec(t.Context(), "LISTEN xpd_definitions"); err != nil {
		t.Fatal(err)
	}
	if err := s.Alias(t.Context(), visitor(1), storetest.User(1)); invalidField(err) != "from" {
		t.Errorf("Alias() = %v, want a refusal until every node is upgraded", err)
	}
}

// Aliases are created while both nodes serve requests for both IDs. Once the nodes have learned of an alias, both IDs
// get the same treatment on every node. A merged identity that had two treatments is recorded as a conflict.
func TestAlias_races(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	nodes := []*pgstore.Store{storetest.Start(t, storetest.Options(pool)), storetest.Start(t, storetest.Options(pool))}
	storetest.MustLayer(t, nodes[0], "page")
	storetest.MustRun(t, nodes[0], storetest.EvenSplit("button", "page", 0, experiment.SlotCount))
	mustAlias(t, nodes[0], visitor(-1), storetest.User(-1)) // The race does not start with the cluster's first alias.
	const people = 150
	var wg sync.WaitGroup
	for i := range people {
		wg.Go(func() {
			rng := rand.New(rand.NewPCG(uint64(i), 1))
			if i%3 == 0 { // Both IDs are enrolled before the alias.
				storetest.MustDecide(t, nodes[0], visitor(i), "button")
				storetest.MustDecide(t, nodes[1], storetest.User(i), "button")
			}
			var asking sync.WaitGroup
			for _, u := range []experiment.Unit{visitor(i), storetest.User(i)} {
				if rng.IntN(3) == 0 {
					continue // This ID is requested only after the alias.
				}
				node := nodes[rng.IntN(2)]
				asking.Go(func() { storetest.MustDecide(t, node, u, "button") })
			}
			mustAlias(t, nodes[rng.IntN(2)], visitor(i), storetest.User(i))
			asked := []experiment.Unit{visitor(i), storetest.User(i)}
			if rng.IntN(2) == 0 {
				asked = []experiment.Unit{storetest.User(i), visitor(i)}
			}
			for _, u := range asked {
				node := nodes[rng.IntN(2)]
				asking.Go(func() { storetest.MustDecide(t, node, u, "button") })
			}
			asking.Wait()
		})
	}
	wg.Wait()
	fresh := storetest.Start(t, storetest.Options(pool)) // This store has an empty cache.
	for i := range people {
		want := storetest.MustDecide(t, fresh, storetest.User(i), "button").Treatment
		for _, node := range nodes {
			for _, u := range []experiment.Unit{visitor(i), storetest.User(i)} {
				awaitTreatment(t, node, u, "button", want)
			}
		}
	}
	// Two treatments of one merged identity are always recorded as a conflict, regardless of timing.
	const unnoted = `
SELECT count(*) FROM (
	SELECT m.person FROM alias m JOIN assignment a ON a.unit_key = m.unit_key
	GROUP BY m.person HAVING min(a.treatment) <> max(a.treatment)
) two WHERE person NOT IN (SELECT unit_key FROM assignment_conflict)`
	if n := storetest.Count(t, pool, unnoted); n != 0 {
		t.Errorf("%d merged identities had two treatments, but no recorded conflict", n)
	}
	if n := storetest.Count(t, pool, "SELECT count(*) FROM assignment_conflict"); n == 0 {
		t.Error("no merged identity had two treatments, so the test did not exercise conflicts")
	}
}
