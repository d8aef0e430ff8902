package experiment_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
)

// attributeRule is a rule that matches if the boolean attribute with that name is true, and fails if the attribute is
// missing. The rule "segment:KEY" checks membership in a segment instead.
type attributeRule string

func compile(text string) (experiment.Rule, error) {
	if text == "broken" {
		return nil, errors.New("does not compile")
	}
	return attributeRule(text), nil
}

func (a attributeRule) Match(f experiment.Facts) (bool, error) {
	if segment, ok := strings.CutPrefix(string(a), "segment:"); ok {
		return f.InSegment(segment)
	}
	has, ok := f.Attributes[string(a)].(bool)
	if !ok {
		return false, errors.New("needs the attribute " + string(a))
	}
	return has, nil
}

// buildSnapshot builds a snapshot of d with the test's rule compiler. If d has no layers, it uses the default layers.
func buildSnapshot(t *testing.T, d experiment.Definitions) *experiment.Snapshot {
	t.Helper()
	if d.Layers == nil {
		d.Layers = layers
	}
	d.Compile = compile
	s, err := d.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// buttonExperiment returns a running experiment that owns all slots of its layer, after applying change to it.
func buttonExperiment(change func(*experiment.Experiment)) experiment.Experiment {
	e := runningExperiment(1, "button", "page", 0, experiment.SlotCount)
	change(&e)
	return e
}

func TestDecide_reasons(t *testing.T) {
	t.Parallel()
	green := []experiment.Assignment{{RunID: 1, Treatment: 1, Version: 1, At: epoch}}
	tester := experiment.Known{Forced: []experiment.Forced{{Experiment: 1, Treatment: "green"}}}
	premium := map[string]any{"premium": true}
	tests := []struct {
		name          string
		e             experiment.Experiment
		attributes    map[string]any
		known         experiment.Known
		want          experiment.Reason
		wantTreatment string
	}{
		{
			"the rule matches", buttonExperiment(func(e *experiment.Experiment) { e.Eligible = "premium" }), premium,
			experiment.Known{},
			experiment.ReasonAssigned, "",
		},
		{
			"the rule does not match", buttonExperiment(func(e *experiment.Experiment) { e.Eligible = "premium" }),
			map[string]any{"premium": false},
			experiment.Known{},
			experiment.ReasonNotEligible, "",
		},
		{
			"the rule needs a missing attribute", buttonExperiment(func(e *experiment.Experiment) { e.Eligible = "premium" }), nil,
			experiment.Known{},
			experiment.ReasonRuleFailed, "",
		},
		{
			"the rule does not compile", buttonExperiment(func(e *experiment.Experiment) { e.Eligible = "broken" }), nil,
			experiment.Known{},
			experiment.ReasonRuleFailed, "",
		},
		{
			"an enrolled unit no longer needs to match", buttonExperiment(func(e *experiment.Experiment) { e.Eligible = "premium" }), nil,
			experiment.Known{Assignments: green},
			experiment.ReasonAssigned, "green",
		},
		{
			"on the list of a segment", buttonExperiment(func(e *experiment.Experiment) { e.Eligible = "segment:staff" }), nil,
			experiment.Known{Lists: []int32{17}},
			experiment.ReasonAssigned, "",
		},
		{
			"on no list", buttonExperiment(func(e *experiment.Experiment) { e.Eligible = "segment:staff" }), nil,
			experiment.Known{Lists: []int32{8}},
			experiment.ReasonNotEligible, "",
		},
		{
			"the rule of a segment", buttonExperiment(func(e *experiment.Experiment) { e.Eligible = "segment:rich" }), premium,
			experiment.Known{},
			experiment.ReasonAssigned, "",
		},
		{
			"a segment that refers to itself", buttonExperiment(func(e *experiment.Experiment) { e.Eligible = "segment:snake" }), nil,
			experiment.Known{},
			experiment.ReasonRuleFailed, "",
		},
		{
			"a tester", buttonExperiment(func(e *experiment.Experiment) { e.State = experiment.StateDraft; e.Run = nil }), nil,
			tester, experiment.ReasonForced, "green",
		},
		{"a tester with another assignment", buttonExperiment(func(*experiment.Experiment) {}), nil, experiment.Known{
			Forced: tester.Forced, Assignments: []experiment.Assignment{{RunID: 1, Treatment: 0}},
		}, experiment.ReasonForced, "green"},
		{
			"switched off", buttonExperiment(func(e *experiment.Experiment) { e.SwitchedOff = true }), nil,
			experiment.Known{Assignments: green},
			experiment.ReasonSwitchedOff, "",
		},
		{
			"switched off for testers too", buttonExperiment(func(e *experiment.Experiment) { e.SwitchedOff = true }), nil,
			tester, experiment.ReasonSwitchedOff, "",
		},
		{"a withdrawn treatment", buttonExperiment(func(e *experiment.Experiment) {
			e.Treatments[1].Weight, e.Treatments[1].Emptied = 0, true
		}), nil, experiment.Known{Assignments: green}, experiment.ReasonEmptied, ""},
		{"stopped and shipped", buttonExperiment(func(e *experiment.Experiment) {
			e.State, e.Outcome.Ship = experiment.StateStopped, "green"
		}), nil, experiment.Known{}, experiment.ReasonShipped, "green"},
		{"stopped and kept", buttonExperiment(func(e *experiment.Experiment) {
			e.State, e.Outcome.Keep = experiment.StateStopped, true
		}), nil, experiment.Known{Assignments: green}, experiment.ReasonAssigned, "green"},
		{"stopped and kept, for a new unit", buttonExperiment(func(e *experiment.Experiment) {
			e.State, e.Outcome.Keep = experiment.StateStopped, true
		}), nil, experiment.Known{}, experiment.ReasonStopped, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := buildSnapshot(t, experiment.Definitions{
				Experiments: []experiment.Experiment{tt.e},
				Segments:    []experiment.Segment{{ID: 7, Key: "staff", List: 17}, {ID: 8, Key: "rich", Rule: "premium"}, {ID: 9, Key: "snake", Rule: "segment:snake"}},
			})
			ds, fresh := s.Decide(experiment.Question{Unit: unit(1), Experiments: []string{"button"}, Attributes: tt.attributes}, tt.known, epoch)
			if ds[0].Reason != tt.want || tt.wantTreatment != "" && ds[0].Treatment != tt.wantTreatment {
				t.Errorf("Decide() = %+v, want %s %s", ds[0], tt.want, tt.wantTreatment)
			}
			if tt.want == experiment.ReasonRuleFailed && ds[0].Detail == "" {
				t.Error("the decision does not explain why the rule failed")
			}
			if enrolled := tt.want == experiment.ReasonAssigned && tt.known.Assignments == nil; enrolled != (len(fresh) == 1) {
				t.Errorf("Decide() returned %d new assignments", len(fresh))
			}
		})
	}
}

// Stopping an experiment releases its units. If the outcome is later changed to keep the treatments, units that have
// since joined another experiment of the layer stay in that experiment.
func TestDecide_keepSetAfterStop(t *testing.T) {
	t.Parallel()
	old := buttonExperiment(func(e *experiment.Experiment) { e.State, e.Outcome.Keep = experiment.StateStopped, true })
	s := buildSnapshot(t, experiment.Definitions{Experiments: []experiment.Experiment{old, runningExperiment(2, "offer", "page", 0, experiment.SlotCount)}})
	first := experiment.Assignment{RunID: 1, Treatment: 1, Version: 1, At: epoch}
	for _, tt := range []struct {
		name string
		rows []experiment.Assignment
		want []experiment.Reason // the reasons for button and offer
	}{
		{"joined another experiment", []experiment.Assignment{first, {RunID: 2, Treatment: 1, Version: 1, At: epoch.Add(time.Second)}}, []experiment.Reason{experiment.ReasonLayerClaimed, experiment.ReasonAssigned}},
		{"joined no other experiment", []experiment.Assignment{first}, []experiment.Reason{experiment.ReasonAssigned, experiment.ReasonLayerClaimed}},
	} {
		ds, _ := s.Decide(experiment.Question{Unit: unit(1)}, experiment.Known{Assignments: tt.rows}, epoch.Add(time.Minute))
		if got := []experiment.Reason{ds[0].Reason, ds[1].Reason}; !cmp.Equal(got, tt.want) {
			t.Errorf("%s: %v, want %v", tt.name, got, tt.want)
		}
	}
}

// A decision does not depend on which experiments are requested. A request for only the dependent experiment also
// enrolls the unit in the prerequisite.
func TestDecide_prerequisite(t *testing.T) {
	t.Parallel()
	first, second := runningExperiment(1, "checkout", "page", 0, 6000), runningExperiment(2, "wallet", "price", 0, 10000)
	second.Requires = []experiment.Requirement{{Experiment: "checkout", Treatments: []string{"green"}}}
	s := buildSnapshot(t, experiment.Definitions{Experiments: []experiment.Experiment{first, second}})
	got := map[experiment.Reason]int{} //nolint:exhaustive // it is filled below
	for i := range 2000 {
		together, rows := s.Assign(unit(i), nil, nil, epoch)
		alone, fresh := s.Assign(unit(i), nil, []string{"wallet"}, epoch)
		if diff := cmp.Diff(together[1], alone[0]); diff != "" {
			t.Fatalf("unit %d (-together +alone):\n%s", i, diff)
		}
		if len(rows) != len(fresh) {
			t.Fatalf("unit %d: %d rows together, %d alone", i, len(rows), len(fresh))
		}
		if enrolled := together[1].Treatment != ""; enrolled != (together[0].Treatment == "green") {
			t.Fatalf("unit %d has %q in the prerequisite, but gets %+v", i, together[0].Treatment, together[1])
		}
		got[together[1].Reason]++
	}
	if got[experiment.ReasonAssigned] < 500 || got[experiment.ReasonPrerequisite] < 1200 {
		t.Errorf("reasons: %v", got)
	}
}

// Sibling domains share no units, and the units of a child domain also belong to its parent. A unit in a holdout is in
// no experiment of that domain or its children.
func TestDecide_domains(t *testing.T) {
	t.Parallel()
	slots := func(from, to int) []experiment.SlotRange { return []experiment.SlotRange{{From: from, To: to}} }
	domains := []experiment.Domain{
		{Key: "everyone", Salt: []byte("e"), HoldoutSalt: []byte("h"), Holdout: 1000, Values: stringValues("theme", "old", "size", "m")},
		{Key: "web", Parent: "everyone", Slots: slots(0, 5000), Salt: []byte("w"), Values: stringValues("theme", "web")},
		{Key: "shop", Parent: "web", Slots: slots(0, 5000), Salt: []byte("s"), HoldoutSalt: []byte("t"), Holdout: 2000},
		{Key: "app", Parent: "everyone", Slots: slots(5000, 10000), Salt: []byte("a")},
	}
	var ls []experiment.Layer
	var es []experiment.Experiment
	for i, d := range domains {
		ls = append(ls, experiment.Layer{Key: d.Key, Domain: d.Key, UnitType: "user", Salt: []byte(d.Key)})
		es = append(es, runningExperiment(int32(i+1), "in-"+d.Key, d.Key, 0, experiment.SlotCount))
	}
	s := buildSnapshot(t, experiment.Definitions{Domains: domains, Layers: ls, Experiments: es})
	const n = 20_000
	in := map[string]int{}
	for i := range n {
		ds, _ := s.Assign(unit(i), nil, nil, epoch)
		has := map[string]bool{}
		for _, d := range ds {
			has[d.Experiment] = d.Treatment != ""
			if has[d.Experiment] {
				in[d.Experiment]++
			}
		}
		if has["in-app"] && has["in-web"] || has["in-shop"] && !has["in-web"] || has["in-web"] && !has["in-everyone"] {
			t.Fatalf("unit %d is in %v", i, has)
		}
		if theme := s.Values(unit(i), nil)["theme"]; has["in-web"] && theme != experiment.StringValue("web") {
			t.Fatalf("unit %d of web has theme %v", i, theme)
		}
	}
	for key, want := range map[string]float64{"in-everyone": 0.9, "in-web": 0.45, "in-app": 0.45, "in-shop": 0.25 * 0.9 * 0.8} {
		if got := float64(in[key]) / n; got < want-0.015 || got > want+0.015 {
			t.Errorf("%s has %.3f of all units, want %.3f", key, got, want)
		}
	}
}

// Units in a holdout get shipped treatments, unless the domain sets Withhold.
func TestDecide_shippedToTheHoldout(t *testing.T) {
	t.Parallel()
	d := experiment.Domain{Key: experiment.EveryoneDomain, Salt: []byte("e"), HoldoutSalt: []byte("h"), Holdout: 3000}
	e := runningExperiment(1, "button", "page", 0, experiment.SlotCount)
	whileRunning := buildSnapshot(t, experiment.Definitions{Domains: []experiment.Domain{d}, Experiments: []experiment.Experiment{e}})
	e.State, e.Outcome = experiment.StateStopped, experiment.Outcome{Ship: "green"}
	shipped := buildSnapshot(t, experiment.Definitions{Domains: []experiment.Domain{d}, Experiments: []experiment.Experiment{e}})
	d.Withhold = true
	withheld := buildSnapshot(t, experiment.Definitions{Domains: []experiment.Domain{d}, Experiments: []experiment.Experiment{e}})
	reason := func(s *experiment.Snapshot, i int) experiment.Reason {
		ds, _ := s.Assign(unit(i), nil, []string{"button"}, epoch)
		return ds[0].Reason
	}
	held := 0
	for i := range 1000 {
		want := experiment.ReasonShipped
		if reason(whileRunning, i) == experiment.ReasonHoldout {
			want = experiment.ReasonHoldout
			held++
		}
		if got := reason(shipped, i); got != experiment.ReasonShipped {
			t.Fatalf("unit %d: %s, want the shipped treatment", i, got)
		}
		if got := reason(withheld, i); got != want {
			t.Fatalf("unit %d: %s, want %s", i, got, want)
		}
	}
	if held < 200 || held > 400 {
		t.Errorf("%d of 1000 units are held out, want 300", held)
	}
}

func stringValues(pairs ...string) map[string]experiment.Value {
	out := map[string]experiment.Value{}
	for i := 0; i < len(pairs); i += 2 {
		out[pairs[i]] = experiment.StringValue(pairs[i+1])
	}
	return out
}

// A ramp increases traffic at the scheduled times and never removes a unit.
func TestDecide_ramp(t *testing.T) {
	t.Parallel()
	e := buttonExperiment(func(e *experiment.Experiment) {
		e.Slots = []experiment.SlotRange{{From: 100, To: 3100}, {From: 5000, To: 8000}}
		e.Ramp = []experiment.RampStep{{At: *hours(1), Slots: 100}, {At: *hours(2), Slots: 500}, {At: *hours(5), Slots: 6000}}
	})
	if err := e.Validate(); err != nil {
		t.Fatal(err)
	}
	s := buildSnapshot(t, experiment.Definitions{Experiments: []experiment.Experiment{e}})
	const n = 20_000
	was := map[int]bool{}
	for hour, want := range map[int]float64{0: 0, 1: 0.01, 4: 0.05, 5: 0.6} {
		now := epoch.Add(time.Duration(hour) * time.Hour)
		enrolled := 0
		for i := range n {
			ds, _ := s.Assign(unit(i), nil, nil, now)
			if ds[0].Treatment != "" {
				enrolled++
				was[i] = was[i] || hour < 5
			} else if hour == 5 && was[i] {
				t.Fatalf("unit %d was enrolled at a lower traffic share, but not at the higher share", i)
			}
		}
		if got := float64(enrolled) / n; got < want-0.01 || got > want+0.01 {
			t.Errorf("after %d h %.3f of all units are enrolled, want %.2f", hour, got, want)
		}
	}
	if got := s.Boundary(epoch); !got.Equal(*hours(1)) {
		t.Errorf("Boundary() = %s, want the time of the first step", got)
	}
}
