package experiment_test

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/targeting"
)

var flagTime = time.Date(2027, 3, 1, 0, 0, 0, 0, time.UTC)

func parseFlag(t *testing.T, text string) (f experiment.FeatureFlag) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &f); err != nil {
		t.Fatal(err)
	}
	f.FlagDefinition = f.Normalize()
	return f
}

func indexFlags(t *testing.T, d experiment.Definitions, flags ...string) *experiment.Snapshot {
	t.Helper()
	for _, text := range flags {
		d.Flags = append(d.Flags, parseFlag(t, text))
	}
	d.Compile = targeting.Rules()
	s, err := d.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func evaluateFlags(s *experiment.Snapshot, user int, known experiment.Known, now time.Time) experiment.Answer {
	q := s.AddFlagExperiments(experiment.Question{Unit: experiment.Unit{Type: "user", ID: fmt.Sprint(user)}, Flags: []string{experiment.AllFlags}})
	decisions, _ := s.Decide(q, known, now)
	return s.Respond(q, known, decisions, now)
}

// defineFlagExperiment returns an experiment that gives every unit the value "treatment" for the flags f and g.
func defineFlagExperiment(state experiment.State, outcome experiment.Outcome) experiment.Definitions {
	values := map[string]experiment.Value{"f": experiment.StringValue("treatment"), "g": experiment.StringValue("treatment")}
	return experiment.Definitions{
		Layers: []experiment.Layer{{Key: "l", UnitType: "user"}},
		Experiments: []experiment.Experiment{{ID: 1, State: state, Outcome: outcome, Run: &experiment.Run{ID: 1, No: 1}, Definition: experiment.Definition{
			Key: "e", Layer: "l", Slots: []experiment.SlotRange{{To: experiment.SlotCount}}, Treatments: []experiment.Treatment{{Key: "new", Weight: 1, Values: values}},
		}}},
	}
}

func TestFlag_rolloutsAreNestedAndIndependent(t *testing.T) {
	t.Parallel()
	s := indexFlags(t, experiment.Definitions{}, `{"key":"g","default":false,"rules":[{"value":true,"percent":50}]}`,
		`{"key":"f","default":false,"rules":[{"value":true,"schedule":[
		{"at":"2027-03-02T00:00:00Z","percent":10},{"at":"2027-03-03T00:00:00Z","percent":50},{"at":"2027-03-04T00:00:00Z","percent":10}]}]}`)
	const users = 10_000
	counts := map[string]float64{}
	for user := range users {
		var history []any
		for day := range 4 {
			history = append(history, evaluateFlags(s, user, experiment.Known{}, flagTime.AddDate(0, 0, day)).Values["f"].Any())
		}
		counts[fmt.Sprint(history, evaluateFlags(s, user, experiment.Known{}, flagTime).Values["g"].Any())]++
	}
	for history, share := range map[string]float64{"[false true true true]": 0.1, "[false false true false]": 0.4, "[false false false false]": 0.5} {
		for _, other := range []string{" true", " false"} {
			if want := users * share / 2; len(counts) != 6 || math.Abs(counts[history+other]-want) > 4*math.Sqrt(want) {
				t.Fatalf("want six groups, with about %.0f users in %s; got %v", want, history+other, counts)
			}
		}
	}
	if got := s.Boundary(flagTime); !got.Equal(flagTime.AddDate(0, 0, 1)) {
		t.Errorf("the next scheduled change is at %s, want the first step", got)
	}
}

func TestFlag_precedence(t *testing.T) {
	t.Parallel()
	d := defineFlagExperiment(experiment.StateRunning, experiment.Outcome{})
	d.Domains = []experiment.Domain{{Key: experiment.EveryoneDomain, Values: map[string]experiment.Value{"f": experiment.StringValue("domain")}}}
	d.Flags = []experiment.FeatureFlag{parseFlag(t, `{"key":"f","default":"default","switched_off":true,
		"rules":[{"when":"missing > 1","value":"failed"},{"value":"rule"},{"value":"later"}]}`)}
	expect := func(value string, source experiment.FlagSource) experiment.Answer {
		t.Helper()
		a := evaluateFlags(indexFlags(t, d), 1, experiment.Known{}, flagTime)
		if a.Values["f"].Any() != value || a.Flags[0].Value.Any() != value || a.Flags[0].Source != source {
			t.Errorf("got %+v, want %s from %s", a, value, source)
		}
		return a
	}
	if a := expect("default", experiment.SourceKillSwitch); a.Decisions[0].Reason != experiment.ReasonSwitchedOff {
		t.Errorf("the experiment of a switched-off flag returns %+v", a.Decisions[0])
	}
	d.Flags[0].SwitchedOff = false
	expect("treatment", experiment.SourceExperiment)
	d.Experiments[0].State = experiment.StatePaused
	expect("default", experiment.SourceDefault) // The experiment has no control, so it holds its units at the default value.
	d.Experiments[0].State = experiment.StateDraft
	expect("rule", experiment.SourceRule)
	d.Flags[0].Rules = nil
	expect("domain", experiment.SourceDomain)
	d.Domains = nil
	expect("default", experiment.SourceDefault)
}

func TestFlag_shippedValuesStayTogetherAndHonorHoldouts(t *testing.T) {
	t.Parallel()
	d := defineFlagExperiment(experiment.StateStopped, experiment.Outcome{Ship: "new", TestedAudience: true})
	d.Domains = []experiment.Domain{{Key: experiment.EveryoneDomain, Holdout: 5000, Withhold: true}}
	d.Flags = []experiment.FeatureFlag{parseFlag(t, `{"key":"f","default":"old"}`), parseFlag(t, `{"key":"g","default":"old"}`)}
	var err error
	if d.Flags, err = d.ShipToFlags(experiment.Experiment{}, d.Experiments[0], &experiment.Rollout{Percent: new(40.0)}); err != nil {
		t.Fatal(err)
	}
	s, shipped := indexFlags(t, d), 0
	for user := range 2000 {
		a := evaluateFlags(s, user, experiment.Known{Person: &experiment.Unit{Type: "user", ID: fmt.Sprint("account-", user)}}, flagTime)
		if a.Values["f"] != a.Values["g"] || (a.Values["f"].Any() == "treatment") != (a.Decisions[0].Treatment == "new") {
			t.Fatalf("the flags and the treatment disagree: %+v", a)
		}
		if a.Decisions[0].Treatment == "new" {
			shipped++
		}
	}
	if shipped < 340 || shipped > 460 {
		t.Errorf("%d of 2,000 users get the treatment, want 40 %% of the half outside the holdout", shipped)
	}
}

func TestFlag_withoutStoredDataGivesOnlyKnownValues(t *testing.T) {
	t.Parallel()
	d := experiment.Definitions{Segments: []experiment.Segment{{Key: "blocked", List: 7}}, StoredNames: []string{"plan"}}
	s := indexFlags(t, d, `{"key":"plain","default":0,"rules":[{"when":"other > 1","value":1},{"value":2}]}`,
		`{"key":"listed","default":0,"rules":[{"when":"segment('blocked')","value":1},{"value":2}]}`,
		`{"key":"released","default":0,"rules":[{"when":"segment('blocked')","value":2},{"when":"plan == 'free'","value":1,"percent":0},{"value":2}]}`,
		`{"key":"fed","default":0,"rules":[{"when":"plan == 'free'","value":1},{"value":2}]}`)
	q := experiment.Question{Unit: experiment.Unit{Type: "user", ID: "1"}, Flags: []string{experiment.AllFlags}}
	a, complete := s.RespondStateless(s.AddFlagExperiments(q), flagTime)
	if got := fmt.Sprint(a.Values, a.Unavailable, complete); got != "map[plain:{2} released:{2}] [fed listed] false" {
		t.Errorf("without stored data, got %s", got)
	}
	if got := fmt.Sprint(evaluateFlags(s, 1, experiment.Known{Lists: []int32{7}}, flagTime).Values); got != "map[fed:{2} listed:{1} plain:{2} released:{2}]" {
		t.Errorf("with stored data, got %s", got)
	}
}

func TestFlag_offlineUnitWithUnknownTreatmentGetsNoValue(t *testing.T) {
	t.Parallel()
	s := indexFlags(t, defineFlagExperiment(experiment.StateRunning, experiment.Outcome{}),
		`{"key":"f","default":"default","rules":[{"value":"rule"}]}`, `{"key":"plain","default":"default","rules":[{"value":"rule"}]}`)
	q := s.AddFlagExperiments(experiment.Question{Unit: experiment.Unit{Type: "user", ID: "1"}, Flags: []string{"f", "plain"}})
	memo, _ := s.Memo("user", experiment.Decision{Experiment: "e", Treatment: "new", Reason: experiment.ReasonAssigned, Run: 1}, experiment.TrustTold)
	for want, memos := range map[string][]experiment.Memo{"<nil> unavailable rule": nil, "treatment experiment rule": {memo}} {
		decisions, _, _ := s.DecideAlone(q, experiment.Alone{Ended: true, Memos: memos}, flagTime)
		a, _ := s.RespondLocally(q, false, decisions, flagTime)
		if got := fmt.Sprintf("%v %s %v", a.Values["f"].Any(), a.Flags[0].Source, a.Values["plain"].Any()); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestFlag_editRecallsLeasesOnlyIfEnrollmentChanges(t *testing.T) {
	t.Parallel()
	const before, after = `{"key":"f","default":"old"}`, `{"key":"f","default":"old","rules":[{"value":"treatment"}]}`
	running, shipped := defineFlagExperiment(experiment.StateRunning, experiment.Outcome{}), defineFlagExperiment(experiment.StateStopped, experiment.Outcome{Ship: "new"})
	for _, d := range []experiment.Definitions{running, shipped} {
		if got := indexFlags(t, d, before).Redrawn(indexFlags(t, d, after)); len(got) > 0 {
			t.Errorf("the edit recalls %v", got)
		}
	}
	dependent := running.Experiments[0]
	dependent.Key, dependent.Requires = "dependent", []experiment.Requirement{{Experiment: "e"}}
	shipped.Experiments = append(shipped.Experiments, dependent)
	if got := indexFlags(t, shipped, before).Redrawn(indexFlags(t, shipped, after)); !slices.Equal(got, []string{"l"}) {
		t.Errorf("the edit of a prerequisite recalls %v, want its layer", got)
	}
	if got := indexFlags(t, shipped, before).Redrawn(indexFlags(t, shipped, `{"key":"f","default":"old","switched_off":true}`)); len(got) > 0 {
		t.Errorf("the kill switch recalls %v", got)
	}
}

func TestFlag_olderSDKComputesNoValue(t *testing.T) {
	t.Parallel()
	d := defineFlagExperiment(experiment.StateStopped, experiment.Outcome{Ship: "new"})
	d.Domains = []experiment.Domain{{Key: experiment.EveryoneDomain, Values: map[string]experiment.Value{"f": experiment.StringValue("domain")}}}
	s := indexFlags(t, d, `{"key":"f","default":"old","rules":[{"value":"rule"}]}`)
	g := experiment.Grant{Definitions: s.Portable(), Holds: map[string]int64{"l": 1, experiment.Catalogue: 0}}
	s.RestrictGrant(&g, 1)
	older, err := g.Definitions.Snapshot(1, nil)
	if err != nil {
		t.Fatal(err)
	}
	u := experiment.Unit{Type: "user", ID: "1"}
	decisions, _, _ := older.DecideAlone(experiment.Question{Unit: u}, experiment.Alone{Ended: true}, flagTime)
	if values := older.Values(u, decisions); len(values)+len(g.Holds) > 0 || len(d.Domains[0].Values) != 1 {
		t.Errorf("the older SDK holds %v and computes %v; the node's domain has %v", g.Holds, values, d.Domains[0].Values)
	}
}

func TestFlag_isRollback(t *testing.T) {
	t.Parallel()
	const step = `"schedule":[{"at":"2027-04-01T00:00:00Z","percent":90}]`
	for _, tt := range []struct {
		old, next string
		want      bool
	}{
		{`"value":true,"percent":50,` + step, `"value":true,"percent":50`, true},
		{`"value":true,"percent":50`, `"value":true,"percent":0,` + step, false},
		{`"value":true,"percent":50`, `"value":true,"percent":51`, false},
		{`"value":true,"when":"a"`, `"value":true,"percent":1`, false},
		{`"value":false`, `"value":false,"percent":1`, false},
	} {
		old, next := parseFlag(t, `{"default":false,"rules":[{`+tt.old+`}]}`), parseFlag(t, `{"default":false,"rules":[{`+tt.next+`}]}`)
		if got := old.IsRollback(next.FlagDefinition, flagTime); got != tt.want {
			t.Errorf("from %s to %s: IsRollback = %t", tt.old, tt.next, got)
		}
	}
}

func TestFlagProposal_lateApprovalSkipsNoStep(t *testing.T) {
	t.Parallel()
	f := parseFlag(t, `{"version":1,"default":false,"rules":[{"value":true,"percent":1,"schedule":[{"at":"2027-03-02T00:00:00Z","percent":100}]}]}`)
	p, late := experiment.FlagProposal{Definition: f.FlagDefinition, At: flagTime}, flagTime.AddDate(0, 0, 2)
	if p.CheckSchedule(experiment.FeatureFlag{}, flagTime) != nil || p.CheckSchedule(f, late) != nil {
		t.Error("a timely approval, or a schedule that is already live, is refused")
	}
	if p.CheckSchedule(experiment.FeatureFlag{}, late) == nil {
		t.Error("a late approval starts the rollout at its last step")
	}
}

func TestFlag_heldValue(t *testing.T) {
	t.Parallel()
	const rule = `{"key":"f","default":"default","rules":[{"value":"rule"}]}`
	for name, tt := range map[string]struct {
		flag, control string
		withdrawn     bool
		want          string
	}{
		"a later rule applies":      {flag: rule, control: "control", want: "control"},
		"no later rule applies":     {flag: `{"key":"f","default":"default"}`, control: "control", want: "default"},
		"the default is under test": {flag: `{"key":"f","default":"treatment"}`, control: "control", want: "control"},
		"the control sets no value": {flag: rule, want: "rule"},
		"the control is withdrawn":  {flag: rule, control: "control", withdrawn: true, want: "default"},
	} {
		d := defineFlagExperiment(experiment.StateRunning, experiment.Outcome{})
		control := experiment.Treatment{No: 1, Key: "old", Control: true, Emptied: tt.withdrawn}
		if tt.control != "" {
			control.Values = map[string]experiment.Value{"f": experiment.StringValue(tt.control)}
		}
		e := &d.Experiments[0]
		e.SwitchedOff, e.Treatments = true, append(e.Treatments, control)
		if got := evaluateFlags(indexFlags(t, d, tt.flag), 1, experiment.Known{}, flagTime).Values["f"]; got.Any() != tt.want {
			t.Errorf("%s: got %s, want %s", name, got.Literal(), tt.want)
		}
	}
}

// The order of the rules, and not the order of the keys, decides the value, the warning and the units that a report excludes.
func TestFlag_higherExperimentOverrides(t *testing.T) {
	t.Parallel()
	d := defineFlagExperiment(experiment.StateRunning, experiment.Outcome{})
	lower := d.Experiments[0]
	lower.ID, lower.Key, lower.Layer, lower.Run = 2, "z", "m", &experiment.Run{ID: 2, No: 1}
	lower.Treatments = []experiment.Treatment{{Key: "new", Weight: 1, Values: map[string]experiment.Value{"f": experiment.StringValue("lower")}}}
	d.Layers, d.Experiments = append(d.Layers, experiment.Layer{Key: "m", UnitType: "user"}), append(d.Experiments, lower)
	d.Flags = []experiment.FeatureFlag{parseFlag(t, `{"key":"f","default":"default","rules":[{"experiment":"z"}]}`)}
	if list := d.ListRules(d.Flags[0].FlagDefinition); len(list) != 2 || list[0].Experiment != "e" || list[0].Number != 0 || list[1].Number != 1 {
		t.Errorf("the list is %+v, want e before rule 1", list)
	}
	s, u, known := indexFlags(t, d), experiment.Unit{Type: "user", ID: "1"}, experiment.Known{Assignments: []experiment.Assignment{{RunID: 1}, {RunID: 2}}}
	a := evaluateFlags(s, 1, known, flagTime)
	if a.Merge(experiment.Answer{}, false); a.Values["f"].Any() != "treatment" {
		t.Errorf("a response for several units has the values %v", a.Values)
	}
	if got := lower.ClashesOnFlags(d.Experiments, d.Layers, d.Flags); len(got) != 1 || !strings.Contains(got[0], "get the value from e,") {
		t.Errorf("the warnings are %q", got)
	}
	if !s.Overridden("z", u, known, flagTime) || s.Overridden("e", u, known, flagTime) {
		t.Error("only the lower experiment must exclude the unit from its report")
	}
	if d.Experiments[0].SwitchedOff = true; !indexFlags(t, d).Overridden("z", u, known, flagTime) {
		t.Error("the lower experiment counts a unit that the higher experiment holds")
	}
	d.Experiments[0].State, d.Flags[0].Rules = experiment.StateStopped, []experiment.FlagRule{{Experiment: "e"}, {Experiment: "z"}}
	d.Experiments[0].Hold = &experiment.RevertHold{Enrolled: []string{"new"}, Flags: map[string]experiment.FlagHold{"f": {}}}
	if !indexFlags(t, d).Overridden("z", u, known, flagTime) {
		t.Error("the lower experiment counts a unit that a reverted experiment holds")
	}
}
