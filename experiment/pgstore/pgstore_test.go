package pgstore_test

import (
	"errors"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
)

func TestTreatments(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	s := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, s, "checkout")
	storetest.MustRun(t, s, storetest.EvenSplit("button", "checkout", 0, 5000))

	assigned := 0
	for i := range 200 {
		first := storetest.MustDecide(t, s, storetest.User(i), "button")
		if again := storetest.MustDecide(t, s, storetest.User(i), "button"); again.Treatment != first.Treatment || again.Reason != first.Reason {
			t.Fatalf("second decision %+v differs from the first %+v", again, first)
		}
		if first.Reason == experiment.ReasonAssigned {
			assigned++
		} else if first.Reason != experiment.ReasonTraffic {
			t.Errorf("reason = %q, want assigned or traffic", first.Reason)
		}
	}
	if assigned < 60 || assigned > 140 {
		t.Errorf("%d of 200 units are enrolled with half of the slots", assigned)
	}
	if got := storetest.Count(t, pool, "SELECT count(*) FROM assignment"); got != assigned {
		t.Errorf("%d rows stored, want %d: not being enrolled is never stored", got, assigned)
	}
	if got := storetest.Count(t, pool, "SELECT count(*) FROM unit"); got != assigned {
		t.Errorf("%d units stored, want %d", got, assigned)
	}

	// A store with an empty cache returns the same decisions.
	other := storetest.Start(t, storetest.Options(pool))
	for i := range 200 {
		a, b := storetest.MustDecide(t, s, storetest.User(i), "button"), storetest.MustDecide(t, other, storetest.User(i), "button")
		if a.Treatment != b.Treatment || a.Reason != b.Reason {
			t.Errorf("unit %d: %+v on one node, %+v on the other", i, a, b)
		}
	}
	if d := storetest.MustDecide(t, s, storetest.User(1), "nothing"); d.Reason != experiment.ReasonUnknownExperiment {
		t.Errorf("reason = %q, want unknown_experiment", d.Reason)
	}
}

func TestDefinitions(t *testing.T) {
	t.Parallel()
	s := storetest.Start(t, storetest.Options(storetest.NewDB(t)))
	storetest.MustLayer(t, s, "checkout")
	if _, err := s.CreateLayer(t.Context(), experiment.Layer{Key: "checkout", UnitType: "user"}); !errors.Is(err, experiment.ErrExists) {
		t.Errorf("second CreateLayer() = %v, want ErrExists", err)
	}
	created, err := s.CreateExperiment(t.Context(), storetest.EvenSplit("button", "checkout", 0, 5000))
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%+v", created)
}
