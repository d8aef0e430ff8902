package main

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/xpd-platform/xpd/client/manifest"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/targeting"
	"github.com/xpd-platform/xpd/internal/testkit"
)

var promotionSeeds = flag.Uint64("promotion-seeds", 4, "the number of random histories in TestPromotion_keepsDecisions")

// TestPromotion_keepsDecisions edits staging and production at random, and promotes in between. The values that sample users get are
// the oracle, so the test shares no code with the merge or the impact.
func TestPromotion_keepsDecisions(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	counts := map[string]int{}
	t.Cleanup(func() {
		t.Log(counts)
		for _, kind := range []string{"rollback", "withdrawal", "revert", "ship", "deletion", "conflict", "kept", "moved user", "exclusion", "offer", "stale export"} {
			if counts[kind] == 0 && counts["seed"] >= 4 {
				t.Errorf("the histories have no %s", kind)
			}
		}
	})
	for seed := range *promotionSeeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			w := &promotionWorld{Rand: rand.New(rand.NewPCG(seed, 96)), t: t, staging: newEnvironment(t), production: newEnvironment(t), counts: map[string]int{"seed": 1}}
			w.losses = map[loss]string{}
			w.run(t.TempDir())
			mu.Lock()
			defer mu.Unlock()
			for kind, n := range w.counts {
				counts[kind] += n
			}
		})
	}
}

func (w *promotionWorld) run(dir string) {
	w.addFlag()
	w.addFlag()
	for round := 0; round < 12 && !w.t.Failed(); round++ {
		for range 1 + w.IntN(4) {
			w.editStaging()
		}
		if w.IntN(6) == 0 { // An earlier release has applied the files.
			w.production.sql(`DELETE FROM applied_definition`)
			w.t.Log("production has no records")
		}
		w.staging.xpd("export " + dir)
		w.promote(dir)
		for range w.IntN(5) {
			w.editProduction()
		}
		if w.IntN(4) == 0 {
			own := w.t.TempDir()
			w.counts["stale export"]++
			w.t.Log("production applies its own export")
			w.production.xpd("export " + own)
			w.production.xpd("apply --yes -f " + own)
		}
	}
}

func (w *promotionWorld) promote(dir string) {
	t, production := w.t, w.production
	want, problems := manifest.Read([]string{dir}, targeting.Rules())
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	ctx := experiment.WithNote(t.Context(), experiment.Note{AcceptBias: true})
	before, versions := production.serve(), production.listVersions()
	change := testkit.Must(manifest.Preview(ctx, production.api, want, manifest.Options{}))(t)
	if conflicts := change.Conflicts; len(conflicts) > 0 {
		w.counts["conflict"]++
		if _, err := change.Apply(ctx); err == nil {
			t.Fatalf("the cluster has applied files that conflict: %v", conflicts)
		}
		prefer := []string{"cluster", "cluster", "file"}[w.IntN(3)]
		for _, d := range conflicts {
			if t.Log("conflict, prefer", prefer, d.Object, d.Describe()); d.Author == "" || d.At.IsZero() {
				t.Errorf("a conflict lacks its author or its time: %+v", d)
			}
			if prefer == "file" { // Only the conflicting objects may lose their decisions.
				w.forget(d.Object)
			}
		}
		change = testkit.Must(manifest.Preview(ctx, production.api, want, manifest.Options{Prefer: prefer}))(t)
		for _, step := range change.Steps {
			for _, f := range step.Impact.Flags {
				if slices.ContainsFunc(step.Warnings, func(w string) bool { return strings.HasPrefix(w, "replaces: ") }) {
					w.forgetLosses(f.Flag)
					w.forget("flag " + f.Flag)
				}
			}
		}
	}
	if now := production.listVersions(); now != versions {
		t.Fatalf("a preview or a refused apply has changed the versions from %s to %s", versions, now)
	}
	for _, step := range testkit.Must(change.Apply(ctx))(t).Steps {
		t.Log("promoted:", step.What, step.Changes)
	}
	w.counts["kept"] += len(change.Kept)
	after := production.serve()
	w.checkMoves(change.Impact, before, after)
	w.checkDecisions(after)

	versions = production.listVersions()
	again := testkit.Must(manifest.Preview(ctx, production.api, want, manifest.Options{}))(t)
	if testkit.Must(again.Apply(ctx))(t); len(again.Steps) > 0 || production.listVersions() != versions {
		t.Errorf("a second apply takes the steps %+v", again.Steps)
	}
	w.checkArrival(want, again)
}

func (w *promotionWorld) checkMoves(impact experiment.Impact, before, after [sampleUsers]map[string]experiment.Value) {
	for user, values := range after {
		for key, to := range values {
			from := before[user][key]
			isCovered := slices.ContainsFunc(impact.Flags, func(f experiment.FlagImpact) bool {
				return f.Flag == key && slices.ContainsFunc(f.Moves, func(m experiment.ValueMove) bool { return m.From == from && m.To == to && !m.Dormant })
			})
			if from != to {
				w.counts["moved user"]++
			}
			if from != to && !isCovered {
				w.t.Fatalf("user %d moves from %v to %v in %s, but the preview has only %+v", user, from.Any(), to.Any(), key, impact.Flags)
			}
		}
	}
}

func (w *promotionWorld) checkDecisions(values [sampleUsers]map[string]experiment.Value) {
	for _, d := range w.decisions {
		if !d.holds() {
			w.t.Errorf("the promotion has undone the %s of %s", d.text, d.object)
		}
	}
	for l, kind := range w.losses {
		if values[l.user][l.flag] == l.value {
			w.t.Errorf("user %d gets %v from %s again, after the %s on production", l.user, l.value.Any(), l.flag, kind)
		}
	}
	for user := 0; user < sampleUsers; user += 4 {
		for key, v := range values[user] {
			if v.Any() != "off" {
				w.t.Errorf("the excluded user %d gets %v from %s", user, v.Any(), key)
			}
		}
	}
}

// checkArrival fails unless each flag equals its file, or the plan says what production has kept. A merge that applied nothing would pass
// all other checks.
func (w *promotionWorld) checkArrival(want manifest.Set, plan manifest.Change) {
	kept := fmt.Sprint(plan.Kept)
	for _, f := range want.Flags {
		stored := w.production.findFlag(f.Key)
		changes := experiment.FlagChanges(experiment.FeatureFlag{FlagDefinition: stored.FlagDefinition}, experiment.FeatureFlag{FlagDefinition: f})
		if stored.Key != "" && stored.Description != f.Description || len(changes) > 0 && !strings.Contains(kept, "flag "+f.Key+" ") {
			w.t.Errorf("%s differs from its file by %+v, but production has kept only %s", f.Key, changes, kept)
		}
	}
}
