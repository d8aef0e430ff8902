package experiment_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
)

// attribute is a rule that matches units which have the attribute it names, and cannot tell
// without it. A text that begins with segment: asks for that segment.
type attribute string

func compile(text string) (experiment.Rule, error) {
	if text == "broken" {
		return nil, errors.New("does not compile")
	}
	return attribute(text), nil
}

func (a attribute) Match(f experiment.Facts) (bool, error) {
	if segment, ok := strings.CutPrefix(string(a), "segment:"); ok {
		return f.InSegment(segment)
	}
	has, ok := f.Attributes[string(a)].(bool)
	if !ok {
		return false, errors.New("needs the attribute " + string(a))
	}
	return has, nil
}

func arranged(t *testing.T, d experiment.Definitions) *experiment.Snapshot {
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

func whole(change func(*experiment.Experiment)) experiment.Experiment {
	e := running(1, "button", "page", 0, experiment.SlotCount)
	change(&e)
	return e
}

func TestDecide_reasons(t *testing.T) {
	t.Parallel()
	green := []experiment.Assignment{{RunID: 1, Treatment: 1, Version: 1, At: epoch}}
	tries := experiment.Known{Forced: []experiment.Forced{{Experiment: 1, Treatment: "green"}}}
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
			"the rule matches", whole(func(e *experiment.Experiment) { e.Eligible = "premium" }), premium,
			experiment.Known{},
			experiment.ReasonAssigned, "",
		},
		{
			"the rule does not match", whole(func(e *experiment.Experiment) { e.Eligible = "premium" }),
			map[string]any{"premium": false},
			experiment.Known{},
			experiment.ReasonNotEligible, "",
		},
		{
			"the rule cannot tell", whole(func(e *experiment.Experiment) { e.Eligible = "premium" }), nil,
			experiment.Known{},
			experiment.ReasonRuleFailed, "",
		},
		{
			"the rule of a later version", whole(func(e *experiment.Experiment) { e.Eligible = "broken" }), nil,
			experiment.Known{},
			experiment.ReasonRuleFailed, "",
		},
		{
			"who is assigned need not match any more", whole(func(e *experiment.Experiment) { e.Eligible = "premium" }), nil,
			experiment.Known{Assignments: green},
			experiment.ReasonAssigned, "green",
		},
		{
			"on the list of a segment", whole(func(e *experiment.Experiment) { e.Eligible = "segment:staff" }), nil,
			experiment.Known{Lists: []int32{17}},
			experiment.ReasonAssigned, "",
		},
		{
			"on no list", whole(func(e *experiment.Experiment) { e.Eligible = "segment:staff" }), nil,
			experiment.Known{Lists: []int32{8}},
			experiment.ReasonNotEligible, "",
		},
		{
			"the rule of a segment", whole(func(e *experiment.Experiment) { e.Eligible = "segment:rich" }), premium,
			experiment.Known{},
			experiment.ReasonAssigned, "",
		},
		{
			"a segment that asks for itself", whole(func(e *experiment.Experiment) { e.Eligible = "segment:snake" }), nil,
			experiment.Known{},
			experiment.ReasonRuleFailed, "",
		},
		{
			"a tester", whole(func(e *experiment.Experiment) { e.State = experiment.StateDraft; e.Run = nil }), nil,
			tries, experiment.ReasonForced, "green",
		},
		{"a tester who is assigned otherwise", whole(func(*experiment.Experiment) {}), nil, experiment.Known{
			Forced: tries.Forced, Assignments: []experiment.Assignment{{RunID: 1, Treatment: 0}},
		}, experiment.ReasonForced, "green"},
		{
			"switched off", whole(func(e *experiment.Experiment) { e.SwitchedOff = true }), nil,
			experiment.Known{Assignments: green},
			experiment.ReasonSwitchedOff, "",
		},
		{
			"switched off for testers too", whole(func(e *experiment.Experiment) { e.SwitchedOff = true }), nil,
			tries, experiment.ReasonSwitchedOff, "",
		},
		{"an emptied treatment", whole(func(e *experiment.Experiment) {
			e.Treatments[1].Weight, e.Treatments[1].Emptied = 0, true
		}), nil, experiment.Known{Assignments: green}, experiment.ReasonEmptied, ""},
		{"stopped and shipped", whole(func(e *experiment.Experiment) {
			e.State, e.Outcome.Ship = experiment.StateStopped, "green"
		}), nil, experiment.Known{}, experiment.ReasonShipped, "green"},
		{"stopped and kept", whole(func(e *experiment.Experiment) {
			e.State, e.Outcome.Keep = experiment.StateStopped, true
		}), nil, experiment.Known{Assignments: green}, experiment.ReasonAssigned, "green"},
		{"stopped and kept, for others", whole(func(e *experiment.Experiment) {
			e.State, e.Outcome.Keep = experiment.StateStopped, true
		}), nil, experiment.Known{}, experiment.ReasonStopped, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := arranged(t, experiment.Definitions{
				Experiments: []experiment.Experiment{tt.e},
				Segments:    []experiment.Segment{{ID: 7, Key: "staff", List: 17}, {ID: 8, Key: "rich", Rule: "premium"}, {ID: 9, Key: "snake", Rule: "segment:snake"}},
			})
			ds, fresh := s.Decide(experiment.Question{Unit: unit(1), Experiments: []string{"button"}, Attributes: tt.attributes}, tt.known, epoch)
			if ds[0].Reason != tt.want || tt.wantTreatment != "" && ds[0].Treatment != tt.wantTreatment {
				t.Errorf("Decide() = %+v, want %s %s", ds[0], tt.want, tt.wantTreatment)
			}
			if tt.want == experiment.ReasonRuleFailed && ds[0].Detail == "" {
				t.Error("nobody learns why the rule cannot tell")
			}
			if enrolled := tt.want == experiment.ReasonAssigned && tt.known.Assignments == nil; enrolled != (len(fresh) == 1) {
				t.Errorf("%d rows are to be stored", len(fresh))
			}
		})
	}
}

// TestDecide_keepSetAfterStop: an experiment gave up its units when it was stopped. If they are to keep
// their treatments after all, those who are in another experiment of the layer by then stay there.
func TestDecide_keepSetAfterStop(t *testing.T) {
	t.Parallel()
	old := whole(func(e *experiment.Experiment) { e.State, e.Outcome.Keep = experiment.StateStopped, true })
	s := arranged(t, experiment.Definitions{Experiments: []experiment.Experiment{old, running(2, "offer", "page", 0, experiment.SlotCount)}})
	first := experiment.Assignment{RunID: 1, Treatment: 1, Version: 1, At: epoch}
	for _, tt := range []struct {
		name string
		rows []experiment.Assignment
		want []experiment.Reason // of button and offer
	}{
		{"gone on", []experiment.Assignment{first, {RunID: 2, Treatment: 1, Version: 1, At: epoch.Add(time.Second)}}, []experiment.Reason{experiment.ReasonLayerClaimed, experiment.ReasonAssigned}},
		{"still there", []experiment.Assignment{first}, []experiment.Reason{experiment.ReasonAssigned, experiment.ReasonLayerClaimed}},
	} {
		ds, _ := s.Decide(experiment.Question{Unit: unit(1)}, experiment.Known{Assignments: tt.rows}, epoch.Add(time.Minute))
		if got := []experiment.Reason{ds[0].Reason, ds[1].Reason}; !cmp.Equal(got, tt.want) {
			t.Errorf("%s: %v, want %v", tt.name, got, tt.want)
		}
	}
}

// TestDecide_prerequisite: the answer is the same whatever was asked first, and who is asked
// about a dependent experiment alone is enrolled in the other one, too.
func TestDecide_prerequisite(t *testing.T) {
	t.Parallel()
	first, second := running(1, "checkout", "page", 0, 6000), running(2, "wallet", "price", 0, 10000)
	second.Requires = []experiment.Requirement{{Experiment: "checkout", Treatments: []string{"green"}}}
	s := arranged(t, experiment.Definitions{Experiments: []experiment.Experiment{first, second}})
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
			t.Fatalf("unit %d has %q, and so %+v", i, together[0].Treatment, together[1])
		}
		got[together[1].Reason]++
	}
	if got[experiment.ReasonAssigned] < 500 || got[experiment.ReasonPrerequisite] < 1200 {
		t.Errorf("reasons: %v", got)
	}
}

// TestDecide_domains: neighbours share nobody, the inner part of a domain is part of it, and
// who is held out is in nothing below.
func TestDecide_domains(t *testing.T) {
	t.Parallel()
	slots := func(from, to int) []experiment.SlotRange { return []experiment.SlotRange{{From: from, To: to}} }
	domains := []experiment.Domain{
		{Key: "everyone", Salt: []byte("e"), HoldoutSalt: []byte("h"), Holdout: 1000, Values: values("theme", "old", "size", "m")},
		{Key: "web", Parent: "everyone", Slots: slots(0, 5000), Salt: []byte("w"), Values: values("theme", "web")},
		{Key: "shop", Parent: "web", Slots: slots(0, 5000), Salt: []byte("s"), HoldoutSalt: []byte("t"), Holdout: 2000},
		{Key: "app", Parent: "everyone", Slots: slots(5000, 10000), Salt: []byte("a")},
	}
	var ls []experiment.Layer
	var es []experiment.Experiment
	for i, d := range domains {
		ls = append(ls, experiment.Layer{Key: d.Key, Domain: d.Key, UnitType: "user", Salt: []byte(d.Key)})
		es = append(es, running(int32(i+1), "in-"+d.Key, d.Key, 0, experiment.SlotCount))
	}
	s := arranged(t, experiment.Definitions{Domains: domains, Layers: ls, Experiments: es})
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

// TestDecide_shippedToTheHoldout: only a domain that says so keeps from those whom it holds out what
// was shipped.
func TestDecide_shippedToTheHoldout(t *testing.T) {
	t.Parallel()
	d := experiment.Domain{Key: experiment.EveryoneDomain, Salt: []byte("e"), HoldoutSalt: []byte("h"), Holdout: 3000}
	e := running(1, "button", "page", 0, experiment.SlotCount)
	while := arranged(t, experiment.Definitions{Domains: []experiment.Domain{d}, Experiments: []experiment.Experiment{e}})
	e.State, e.Outcome = experiment.StateStopped, experiment.Outcome{Ship: "green"}
	shipped := arranged(t, experiment.Definitions{Domains: []experiment.Domain{d}, Experiments: []experiment.Experiment{e}})
	d.Withhold = true
	withheld := arranged(t, experiment.Definitions{Domains: []experiment.Domain{d}, Experiments: []experiment.Experiment{e}})
	reason := func(s *experiment.Snapshot, i int) experiment.Reason {
		ds, _ := s.Assign(unit(i), nil, []string{"button"}, epoch)
		return ds[0].Reason
	}
	held := 0
	for i := range 1000 {
		want := experiment.ReasonShipped
		if reason(while, i) == experiment.ReasonHoldout {
			want = experiment.ReasonHoldout
			held++
		}
		if got := reason(shipped, i); got != experiment.ReasonShipped {
			t.Fatalf("unit %d: %s, want that it gets what was shipped", i, got)
		}
		if got := reason(withheld, i); got != want {
			t.Fatalf("unit %d: %s, want %s", i, got, want)
		}
	}
	if held < 200 || held > 400 {
		t.Errorf("%d of 1000 units are held out, want 300", held)
	}
}

func values(pairs ...string) map[string]experiment.Value {
	out := map[string]experiment.Value{}
	for i := 0; i < len(pairs); i += 2 {
		out[pairs[i]] = experiment.StringValue(pairs[i+1])
	}
	return out
}

// TestDecide_ramp: traffic grows at the times given, and takes nobody out again.
func TestDecide_ramp(t *testing.T) {
	t.Parallel()
	e := whole(func(e *experiment.Experiment) {
		e.Slots = []experiment.SlotRange{{From: 100, To: 3100}, {From: 5000, To: 8000}}
		e.Ramp = []experiment.RampStep{{At: *hours(1), Slots: 100}, {At: *hours(2), Slots: 500}, {At: *hours(5), Slots: 6000}}
	})
	if err := e.Validate(); err != nil {
		t.Fatal(err)
	}
	s := arranged(t, experiment.Definitions{Experiments: []experiment.Experiment{e}})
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
				t.Fatalf("unit %d was enrolled with less traffic and is not now", i)
			}
		}
		if got := float64(enrolled) / n; got < want-0.01 || got > want+0.01 {
			t.Errorf("after %d h %.3f of all units are enrolled, want %.2f", hour, got, want)
		}
	}
	if got := s.Boundary(epoch); !got.Equal(*hours(1)) {
		t.Errorf("answers change at %s, want at the first step", got)
	}
}
