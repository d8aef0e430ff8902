package experiment_test

import (
	"encoding/json"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
)

// formatChanges formats each change as "field from to effect". It also checks that every biasing change has an
// explanation.
func formatChanges(t *testing.T, changes []experiment.Change) []string {
	t.Helper()
	var out []string
	for _, c := range changes {
		from, errFrom := json.Marshal(c.From)
		to, errTo := json.Marshal(c.To)
		if errFrom != nil || errTo != nil {
			t.Fatal(errFrom, errTo)
		}
		out = append(out, c.Field+" "+string(from)+" "+string(to)+" "+string(c.Effect))
		if c.Effect == experiment.EffectBias && c.Why == "" {
			t.Errorf("%s biases the result, but has no explanation", c.Field)
		}
	}
	return out
}

func TestChanges(t *testing.T) {
	t.Parallel()
	type def = experiment.Definition
	tests := []struct {
		name    string
		edit    func(*def)
		want    []string
		refused bool
	}{
		{"nothing", func(*def) {}, nil, false},
		{"description", func(d *def) { d.Description = "new" }, []string{`description null "new" nothing`}, false},
		{"owner", func(d *def) { d.Owner = "Checkout" }, []string{`owner null "Checkout" nothing`}, false},
		{"metrics", func(d *def) {
			d.Metrics = []experiment.Metric{{Key: "bought", Kind: experiment.MetricConversion, Event: "purchase"}}
		}, []string{`metrics null [{"key":"bought","kind":"conversion","event":"purchase"}] nothing`}, false},
		{"end", func(d *def) { d.End = hours(9) }, []string{`end null "2026-11-21T21:00:00Z" new_units`}, false},
		{"start", func(d *def) { d.Start = hours(1) }, []string{`start null "2026-11-21T13:00:00Z" new_units`}, false},
		{
			"more slots, in two ranges", func(d *def) { d.Slots = []experiment.SlotRange{{From: 0, To: 700}, {From: 700, To: 2000}} },
			[]string{`slots [{"from":0,"to":1000}] [{"from":0,"to":700},{"from":700,"to":2000}] new_units`},
			false,
		},
		{
			"other slots", func(d *def) { d.Slots = []experiment.SlotRange{{From: 1, To: 2000}} },
			[]string{`slots [{"from":0,"to":1000}] [{"from":1,"to":2000}] bias`},
			false,
		},
		{
			"no slots", func(d *def) { d.Slots = nil },
			[]string{`slots [{"from":0,"to":1000}] null bias`},
			false,
		},
		{
			"a ramp that opens all slots", func(d *def) { d.Ramp = []experiment.RampStep{{At: epoch, Slots: 1000}} },
			[]string{`ramp null [{"at":"2026-11-21T12:00:00Z","slots":1000}] new_units`},
			false,
		},
		{
			"a ramp that closes some slots", func(d *def) { d.Ramp = []experiment.RampStep{{At: epoch, Slots: 999}} },
			[]string{`ramp null [{"at":"2026-11-21T12:00:00Z","slots":999}] bias`},
			true,
		},
		{"a rule", func(d *def) { d.Eligible = "premium" }, []string{`eligible null "premium" bias`}, true},
		{
			"a requirement", func(d *def) { d.Requires = []experiment.Requirement{{Experiment: "tea"}} },
			[]string{`requires null [{"experiment":"tea"}] bias`},
			true,
		},
		{
			"an A/A test", func(d *def) { d.AA, d.Treatments[1].Values = true, nil },
			[]string{`aa null true nothing`, `treatments.green.values {"button":"green"} null bias`},
			false,
		},
		{"weights", func(d *def) { d.Treatments[0].Weight = 3 }, []string{`treatments.control.weight 1 3 new_units`}, false},
		{
			"weights in the same proportions", func(d *def) { d.Treatments[0].Weight, d.Treatments[1].Weight = 3, 3 },
			[]string{`treatments.control.weight 1 3 new_units`, `treatments.green.weight 1 3 new_units`},
			false,
		},
		{"a treatment with weight 0", func(d *def) { d.Treatments[1].Weight = 0 }, []string{`treatments.green.weight 1 0 new_units`}, false},
		{
			"a withdrawn treatment", func(d *def) { d.Treatments[1].Weight, d.Treatments[1].Emptied = 0, true },
			[]string{`treatments.green.weight 1 0 new_units`, `treatments.green.emptied null true units`},
			false,
		},
		{
			"an added treatment", func(d *def) { d.Treatments = append(d.Treatments, experiment.Treatment{Key: "red", Weight: 1}) },
			[]string{`treatments.red null {"key":"red","weight":1} new_units`},
			false,
		},
		{
			"reordered treatments", func(d *def) { slices.Reverse(d.Treatments) },
			[]string{`treatments ["control","green"] ["green","control"] nothing`},
			false,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			old := runningExperiment(1, "button", "page", 0, 1000)
			d := old.Definition
			d.Treatments = slices.Clone(d.Treatments)
			tt.edit(&d)
			next, err := old.Revise(d, epoch)
			if err != nil {
				t.Fatal(err)
			}
			changes := experiment.Changes(&old, &next, 120)
			if diff := cmp.Diff(tt.want, formatChanges(t, changes)); diff != "" {
				t.Errorf("Changes() (-want +got):\n%s", diff)
			}
			bias, refused := errors.AsType[*experiment.BiasError](experiment.CheckBias(changes, 120))
			if refused != tt.refused || refused && bias.Units != 120 {
				t.Errorf("CheckBias() = %v, want refused: %t", bias, tt.refused)
			}
			none := experiment.Changes(&old, &next, 0)
			if biased := experiment.Biased(none); len(biased) > 0 || experiment.CheckBias(none, 0) != nil {
				t.Errorf("without units, these bias the result: %v", biased)
			}
		})
	}
}

func TestChanges_steps(t *testing.T) {
	t.Parallel()
	draft, err := experiment.New(runningExperiment(1, "button", "page", 0, 1000).Definition, epoch)
	if err != nil {
		t.Fatal(err)
	}
	at := draft
	for _, tt := range []struct {
		name string
		step experiment.Step
		want []string
	}{
		{"start", experiment.Step{To: experiment.StateRunning}, []string{`state "draft" "running" new_units`}},
		{"pause", experiment.Step{To: experiment.StatePaused}, []string{`state "running" "paused" new_units`}},
		{"switch off", experiment.Step{SwitchOff: true}, []string{`switched_off null true units`}},
		{"new run", experiment.Step{NewRun: true}, []string{`state "paused" "running" new_units`, `run 1 2 units`}},
		{
			"stop",
			experiment.Step{To: experiment.StateStopped, Outcome: experiment.Outcome{Ship: "green"}},
			[]string{`state "running" "stopped" units`, `outcome null {"ship":"green"} units`},
		},
		{"archive", experiment.Step{To: experiment.StateArchived}, []string{`state "stopped" "archived" units`}},
	} {
		next, err := at.Take(tt.step, epoch)
		if err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		if diff := cmp.Diff(tt.want, formatChanges(t, experiment.Changes(&at, &next, 120))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, diff)
		}
		at = next
	}
}

// Random edits never move an enrolled unit to another treatment, which is why no Effect describes a reassignment.
func TestChanges_neverReassignUnits(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		e := runningExperiment(1, "button", "page", 0, experiment.SlotCount)
		had := map[int]string{}
		rows := map[int][]experiment.Assignment{}
		for step := range 20 {
			now := epoch.Add(time.Duration(step) * time.Hour)
			s := buildSnapshot(t, experiment.Definitions{Version: 1, Experiments: []experiment.Experiment{e, runningExperiment(2, "tea", "price", 0, 5000)}})
			for i := range 20 {
				decisions, fresh := s.Assign(unit(i), rows[i], []string{"button"}, now)
				rows[i] = append(rows[i], fresh...)
				d := decisions[0]
				if had[i] != "" && d.Treatment != had[i] && d.Reason != experiment.ReasonEmptied {
					t.Fatalf("seed %d: unit %d had %s, and has %q (%s)", seed, i, had[i], d.Treatment, d.Reason)
				}
				if d.Treatment != "" {
					had[i] = d.Treatment
				}
			}
			if next, err := e.Revise(randomEdit(rng, e.Definition, now), now); err == nil {
				e = next
			}
		}
	}
}

// randomEdit returns a copy of d with one random edit.
func randomEdit(rng *rand.Rand, d experiment.Definition, now time.Time) experiment.Definition {
	d.Treatments = slices.Clone(d.Treatments)
	t := &d.Treatments[rng.IntN(len(d.Treatments))]
	switch rng.IntN(10) {
	case 0:
		t.Weight, t.Emptied = rng.IntN(4), false
	case 1:
		t.Weight, t.Emptied = 0, true
	case 2:
		t.Values = map[string]experiment.Value{"n": experiment.IntValue(rng.Int64N(9))}
	case 3:
		from := rng.IntN(experiment.SlotCount)
		d.Slots = []experiment.SlotRange{{From: from, To: from + 1 + rng.IntN(experiment.SlotCount-from)}}
	case 4:
		end := now.Add(time.Duration(rng.IntN(5)) * time.Hour)
		d.End = &end
	case 5:
		d.Start = &now
	case 6:
		d.Ramp = []experiment.RampStep{{At: now, Slots: 1 + rng.IntN(100)}}
	case 7:
		d.Eligible = []string{"", "premium", "broken"}[rng.IntN(3)]
	case 8:
		d.Requires = []experiment.Requirement{{Experiment: "tea"}}[:rng.IntN(2)]
	case 9:
		d.Treatments = append(d.Treatments, experiment.Treatment{Key: "t" + string(rune('a'+len(d.Treatments))), Weight: 1})
		rng.Shuffle(len(d.Treatments), func(i, j int) { d.Treatments[i], d.Treatments[j] = d.Treatments[j], d.Treatments[i] })
	}
	return d
}
