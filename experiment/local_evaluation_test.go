package experiment_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
)

func TestFilter_hasNoFalseNegatives(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	var f, half experiment.Filter
	var all []experiment.Print
	for i := range 40 {
		some := make([]experiment.Print, rng.IntN(1000))
		for j := range some {
			some[j] = experiment.Print(rng.Uint32() &^ 1)
		}
		if all = append(all, some...); i == 20 {
			half = f
		}
		f = f.With(some)
	}
	for _, p := range all {
		if !f.Has(p) || f.Has(p+1) {
			t.Fatalf("Has(%d) = %t, and %t for the next value", p, f.Has(p), f.Has(p+1))
		}
	}
	if half.Has(all[len(all)-1]) {
		t.Error("With() modified its receiver")
	}
}

// trueAttribute is a rule that matches if the attribute with that name is true.
type trueAttribute string

func (w trueAttribute) Match(f experiment.Facts) (bool, error) {
	v, ok := f.Attribute(string(w))
	if !ok {
		return false, errors.New("missing")
	}
	return v == true, nil
}

// editAtRandom makes a random edit to one of four experiments or to their domain. Each layer has two experiments.
func editAtRandom(rng *rand.Rand, d *experiment.Definitions, now time.Time) {
	d.Version++
	d.Experiments, d.Domains = slices.Clone(d.Experiments), slices.Clone(d.Domains)
	i := rng.IntN(4)
	e := &d.Experiments[i]
	e.Version++
	switch rng.IntN(11) {
	case 0:
		e.Treatments = []experiment.Treatment{{Key: "a", Weight: rng.IntN(3)}, {No: 1, Key: "b", Weight: 1}}
	case 1:
		cut := 1 + rng.IntN(9999)
		d.Experiments[i&^1].Slots = []experiment.SlotRange{{From: rng.IntN(cut), To: cut}}
		d.Experiments[i|1].Slots = []experiment.SlotRange{{From: cut, To: 10000}}
	case 2:
		e.Eligible = []string{"", "x", "y"}[rng.IntN(3)]
	case 3:
		e.State = []experiment.State{experiment.StateRunning, experiment.StatePaused, experiment.StateStopped}[rng.IntN(3)]
		e.Outcome = []experiment.Outcome{{}, {Keep: true}, {Ship: "b"}, {Ship: "b", TestedAudience: true}}[rng.IntN(4)]
	case 4:
		e.State, e.Run = experiment.StateRunning, &experiment.Run{ID: int32(d.Version) + 10, No: e.Run.No + 1, Salt: fmt.Append(nil, d.Version)}
	case 5:
		e.SwitchedOff = !e.SwitchedOff
	case 6:
		e.End = []*time.Time{nil, new(now.Add(90 * time.Second))}[rng.IntN(2)]
	case 7:
		e.Start = []*time.Time{nil, new(now.Add(30 * time.Second))}[rng.IntN(2)]
	case 8:
		e.Ramp = []experiment.RampStep{{At: now.Add(-time.Hour), Slots: 1000}, {At: now.Add(30 * time.Second), Slots: 9000}}
	case 9:
		d.Domains[0].Holdout = rng.IntN(3000)
	case 10:
		d.Experiments[2].Requires = [][]experiment.Requirement{nil, {{Experiment: "e0", Treatments: []string{"b"}}}}[rng.IntN(2)]
	}
}

// filteredStore stores assignments and the layer filters built from them. The test rebuilds a filter only when Redrawn
// reports that an edit affects its layer.
type filteredStore struct {
	rows   map[experiment.Unit][]experiment.Assignment
	layers map[string]*experiment.LayerFilter
}

func (f filteredStore) add(s *experiment.Snapshot, l experiment.LayerRuns, u experiment.Unit, rows []experiment.Assignment, now time.Time) {
	for _, row := range rows {
		to := f.layers[l.Layer]
		if slices.Contains(l.All, row.RunID) && s.Stray(u, row, now) {
			to.Strays = to.Strays.With([]experiment.Print{u.Key().Print()})
		} else if slices.Contains(l.Members, row.RunID) {
			to.Members = to.Members.With([]experiment.Print{u.Key().Print()})
		}
	}
}

// After any sequence of edits, a local evaluation that reports certainty gives the same decisions as a node that has
// all assignments.
func TestDecideAlone_matchesNode(t *testing.T) {
	t.Parallel()
	sure, asked := 0, 0
	for seed := range uint64(15) {
		rng, now := rand.New(rand.NewPCG(seed, 0)), time.Unix(1_800_000_000, 0)
		d := experiment.Definitions{
			Compile: func(text string) (experiment.Rule, error) { return trueAttribute(text), nil },
			Domains: []experiment.Domain{{Key: experiment.EveryoneDomain, HoldoutSalt: []byte("h")}},
			Layers:  []experiment.Layer{{Key: "l0", UnitType: "user", Salt: []byte("0")}, {Key: "l1", UnitType: "user", Salt: []byte("1")}},
		}
		for i := range int32(4) {
			d.Experiments = append(d.Experiments, experiment.Experiment{
				ID: i, State: experiment.StateRunning, Run: &experiment.Run{ID: i + 1, No: 1, Salt: []byte{byte(i)}}, Definition: experiment.Definition{
					Key: fmt.Sprint("e", i), Layer: fmt.Sprint("l", i/2), Slots: []experiment.SlotRange{{From: int(i%2) * 5000, To: int(i%2+1) * 5000}},
					Treatments: []experiment.Treatment{{Key: "a", Weight: 1}, {No: 1, Key: "b", Weight: 1}},
				},
			})
		}
		f := filteredStore{map[experiment.Unit][]experiment.Assignment{}, map[string]*experiment.LayerFilter{"l0": {}, "l1": {}}}
		old, _ := d.Snapshot() // The loop checks the error of the next snapshot.
		for range 40 {
			editAtRandom(rng, &d, now)
			node, err := d.Snapshot()
			if err != nil {
				t.Fatal(err)
			}
			sdk, err := node.Portable().Snapshot(d.Version, d.Compile)
			if err != nil {
				t.Fatal(err)
			}
			for _, l := range node.LayerRuns() {
				if slices.Contains(old.Redrawn(node), l.Layer) {
					f.layers[l.Layer] = &experiment.LayerFilter{}
					for u := range maps.Keys(f.rows) {
						f.add(node, l, u, f.rows[u], now)
					}
				}
			}
			old = node
			for range 60 {
				now = now.Add(time.Second)
				q := experiment.Question{
					Unit:       experiment.Unit{Type: "user", ID: fmt.Sprint(rng.IntN(150))},
					Attributes: []map[string]any{nil, {"x": true, "y": false}, {"x": false, "y": true}}[rng.IntN(3)],
				}
				if rng.IntN(2) == 0 {
					q.Experiments = []string{fmt.Sprint("e", rng.IntN(5))}
				}
				got, drawn, ok := sdk.DecideAlone(q, experiment.Alone{Layers: f.layers, Catalogue: true, Heard: now, Print: q.Unit.Key().Print()}, now)
				want, fresh := node.Decide(q, experiment.Known{Assignments: f.rows[q.Unit]}, now)
				f.rows[q.Unit] = append(f.rows[q.Unit], fresh...)
				for _, l := range node.LayerRuns() {
					f.add(node, l, q.Unit, fresh, now)
				}
				if asked++; !ok {
					continue
				}
				if sure++; !cmp.Equal(want, got) || len(drawn.Given) < len(fresh) {
					t.Fatalf("seed %d, version %d, %+v: assigned %v locally and %v on the node (-node +local):\n%s", seed, d.Version, q, drawn.Given, fresh, cmp.Diff(want, got))
				}
			}
		}
	}
	if sure < asked/2 {
		t.Errorf("local evaluation decided %d of %d requests, want most", sure, asked)
	}
}

func TestDecideAlone_leavesNewerRulesToNodes(t *testing.T) {
	t.Parallel()
	for _, rule := range []string{"newer", "segment"} {
		s, err := (&experiment.Portable{
			Layers: []experiment.PortableLayer{{Key: "l", UnitType: "user"}}, Segments: []experiment.PortableSegment{{Key: "s", Rule: "newer"}},
			Experiments: []experiment.PortableExperiment{{
				Key: "e", Layer: "l", State: experiment.StateRunning, Run: &experiment.PortableRun{ID: 1}, Eligible: rule,
				Slots: []experiment.SlotRange{{From: 0, To: 10000}}, Treatments: []experiment.PortableTreatment{{Key: "a", Weight: 1}},
			}},
		}).Snapshot(1, func(text string) (experiment.Rule, error) {
			if text == "newer" {
				return nil, errors.New("no such function")
			}
			return segmentRule("s"), nil
		})
		if err != nil {
			t.Fatal(err)
		}
		with := experiment.Alone{Layers: map[string]*experiment.LayerFilter{"l": {}}, Catalogue: true}
		if got, _, sure := s.DecideAlone(experiment.Question{Unit: experiment.Unit{Type: "user", ID: "ann"}}, with, time.Time{}); sure {
			t.Errorf("%s: local evaluation decided %v, want it to defer to a node", rule, got)
		}
	}
}

type segmentRule string

func (s segmentRule) Match(f experiment.Facts) (bool, error) { return f.InSegment(string(s)) }
