package pgstore_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
)

// A primary without a standby may have been replaced, so it may be missing assignments. It must not return
// not_assigned, because clients do not retry that result.
func TestExpose_notAssignedNeedsCurrentPrimary(t *testing.T) {
	t.Parallel()
	cluster, pool := newPair(t)
	s := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, s, "layer")
	storetest.MustRun(t, s, storetest.EvenSplit("button", "layer", 0, experiment.SlotCount))
	storetest.MustDecide(t, s, storetest.User(1), "button")
	expose := func(ctx context.Context, u experiment.Unit) (experiment.ExposureOutcome, error) {
		got, err := s.Expose(ctx, u, []experiment.ExposureRequest{{Experiment: "button", At: time.Now()}})
		if err != nil {
			return "", err
		}
		return got[0].Outcome, nil
	}
	if got, err := expose(t.Context(), storetest.User(1)); err != nil || got != experiment.ExposureConfirmed {
		t.Fatalf("with a standby: %s, %v", got, err)
	}

	cluster.Kill9(1)
	const lull = 500 * time.Millisecond
	ctx, cancel := context.WithTimeout(t.Context(), lull)
	defer cancel()
	if got, err := expose(ctx, storetest.User(2)); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("an unassigned unit without a standby: %q, %v; want a timeout", got, err)
	}

	cluster.Start(1)
	if got, err := expose(t.Context(), storetest.User(2)); err != nil || got != experiment.ExposureNotAssigned {
		t.Errorf("an unassigned unit with a standby again: %q, %v; want %s", got, err, experiment.ExposureNotAssigned)
	}
}

// A node may not know yet that an experiment was created or started. It must still confirm the exposure of a unit that
// another node has enrolled.
func TestExpose_startedElsewhere(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	atNoon := storetest.Options(pool)
	atNoon.Now = func() time.Time { return storetest.Noon }
	a := storetest.Start(t, atNoon)
	for _, layer := range []string{"old", "draft", "new"} {
		storetest.MustLayer(t, a, layer)
	}
	whole := func(key string) experiment.Definition { return storetest.EvenSplit(key, key, 0, experiment.SlotCount) }
	storetest.MustRun(t, a, whole("old"))
	if _, err := a.CreateExperiment(t.Context(), whole("draft")); err != nil {
		t.Fatal(err)
	}
	db := &switchableDB{}
	db.pool.Store(pool)
	o := storetest.Options(pool)
	o.DB, o.Now = db, atNoon.Now
	b := storetest.Start(t, o)
	storetest.MustDecide(t, b, storetest.User(0), "nothing") // This loads the definitions.

	db.reads.Lock() // Node b cannot reload the definitions before it tries to store the exposures.
	unlock := db.reads.Unlock
	db.unlock.Store(&unlock)
	storetest.MustMove(t, a, "draft", experiment.StateRunning)
	storetest.MustRun(t, a, whole("new"))
	var requests []experiment.ExposureRequest
	var want []experiment.ExposureResult
	for _, key := range []string{"old", "draft", "new"} {
		if d := storetest.MustDecide(t, a, storetest.User(1), key); d.Reason != experiment.ReasonAssigned {
			t.Fatalf("%s: %s", key, d.Reason)
		}
		requests = append(requests, experiment.ExposureRequest{Experiment: key, At: storetest.Noon})
		want = append(want, experiment.ExposureResult{Experiment: key, Outcome: experiment.ExposureConfirmed, At: storetest.Noon})
	}
	got, err := b.Expose(t.Context(), storetest.User(1), requests)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("exposures of a unit with three treatments (-want +got):\n%s", diff)
	}
}

// A node that has not loaded a new run yet must not attribute an exposure to the previous run.
func TestExpose_newRunElsewhere(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	a := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, a, "layer")
	storetest.MustRun(t, a, storetest.EvenSplit("button", "layer", 0, experiment.SlotCount))
	db := &switchableDB{}
	db.pool.Store(pool)
	o := storetest.Options(pool)
	o.DB = db
	b := storetest.Start(t, o)
	storetest.MustDecide(t, b, storetest.User(1), "button")
	seen := []experiment.ExposureRequest{{Experiment: "button", At: time.Now()}}
	if _, err := b.Expose(t.Context(), storetest.User(1), seen); err != nil {
		t.Fatal(err)
	}

	db.reads.Lock()
	unlock := db.reads.Unlock
	db.unlock.Store(&unlock)
	if _, err := a.StepExperiment(t.Context(), "button", experiment.Step{NewRun: true}, 0); err != nil {
		t.Fatal(err)
	}
	storetest.MustDecide(t, a, storetest.User(1), "button")
	if got, err := b.Expose(t.Context(), storetest.User(1), seen); err != nil || got[0].Outcome != experiment.ExposureConfirmed {
		t.Errorf("Expose() = %+v, %v, want it confirmed in the new run", got, err)
	}
}

func TestPreviewTreatment_createdElsewhere(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	a := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, a, "layer")
	b, err := pgstore.New(storetest.Options(pool)) // Without Run, node b gets no notification of changes.
	if err == nil {
		_, err = b.Definitions(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	e := storetest.MustRun(t, a, storetest.EvenSplit("button", "layer", 0, experiment.SlotCount))
	if _, err := b.PreviewTreatment(t.Context(), e.Key, e.Treatments[0].Key, storetest.Noon); err != nil {
		t.Error(err)
	}
}

// A load of the definitions is slow across a link between sites, so its result can already be outdated when it ends.
func TestExpose_afterOutdatedReload(t *testing.T) {
	t.Parallel()
	s := storetest.Start(t, storetest.Options(storetest.NewDB(t)))
	var outdated []*experiment.Snapshot
	for _, layer := range []string{"other", "new"} {
		storetest.MustLayer(t, s, layer)
		snap, err := s.Definitions(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		outdated = append(outdated, snap)
	}
	storetest.MustRun(t, s, storetest.EvenSplit("new", "new", 0, experiment.SlotCount))
	storetest.MustDecide(t, s, storetest.User(1), "new")
	got, err := s.ExposeDuringReload(t.Context(), outdated[0], outdated[1], storetest.User(1), "new")
	if err != nil || got[0].Outcome != experiment.ExposureConfirmed {
		t.Errorf("got %+v, %v; want a confirmed exposure", got, err)
	}
}
