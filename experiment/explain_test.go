package experiment_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
)

// Each reason for a decision has its own explanation, and the decision equals the one that an application gets.
func TestAccounts(t *testing.T) {
	t.Parallel()
	type exp = experiment.Experiment
	green := experiment.Known{Assignments: []experiment.Assignment{{RunID: 1, Treatment: 1}}}
	neighbour := runningExperiment(2, "other", "page", 0, experiment.SlotCount)
	neighbour.Name = "The other one"
	withoutSlots := runningExperiment(2, "other", "page", 0, 1)
	withoutSlots.Slots = nil
	required := withoutSlots
	required.Layer = "price"
	held := []experiment.Domain{{Key: "everyone", Holdout: experiment.SlotCount, Withhold: true}}
	ships := func(e *exp) { e.State, e.Outcome.Ship = experiment.StateStopped, "green" }
	for want, tt := range map[string]struct {
		change  func(*exp)
		known   experiment.Known
		others  []exp
		domains []experiment.Domain
	}{
		"will assign this treatment": {change: func(*exp) {}},
		"randomly assigned to this treatment, or the assignment was imported. The assignment is sticky": {change: func(*exp) {}, known: green},
		"The unit is a tester":            {change: func(*exp) {}, known: experiment.Known{Forced: []experiment.Forced{{Experiment: 1, Treatment: "green"}}}},
		"a draft":                         {change: func(e *exp) { e.State, e.Run = experiment.StateDraft, nil }},
		"paused":                          {change: func(e *exp) { e.State = experiment.StatePaused }},
		"was stopped":                     {change: func(e *exp) { e.State = experiment.StateStopped }, known: green},
		"archived":                        {change: func(e *exp) { e.State = experiment.StateArchived }},
		"switched off":                    {change: func(e *exp) { e.SwitchedOff = true }, known: green},
		"withdrawn":                       {change: func(e *exp) { e.Treatments[1].Weight, e.Treatments[1].Emptied = 0, true }, known: green},
		"shipped to everyone":             {change: ships},
		"gets no shipped treatments":      {change: ships, domains: held},
		"in the 100 % holdout":            {change: func(*exp) {}, domains: held},
		"Enrollment starts on":            {change: func(e *exp) { e.Start = hours(1) }},
		"when enrollment ended":           {change: func(e *exp) { e.End = hours(-1) }},
		"gets only 0.01 % of":             {change: func(e *exp) { e.Slots[0].To = 1 }},
		"rollout has not reached":         {change: func(e *exp) { e.Ramp = []experiment.RampStep{{At: *hours(1), Slots: 1}} }},
		"with “The other one”":            {change: func(e *exp) { e.Slots = nil }, others: []exp{neighbour}},
		"The unit is in “other”":          {change: func(*exp) {}, others: []exp{withoutSlots}, known: experiment.Known{Assignments: []experiment.Assignment{{RunID: 2}}}},
		"match the targeting rule: young": {change: func(e *exp) { e.Eligible = "young" }},
		"needs the attribute rich":        {change: func(e *exp) { e.Eligible = "rich" }},
		"in “other” with green": {
			change: func(e *exp) {
				e.Requires = []experiment.Requirement{{Experiment: "other", Treatments: []string{"green"}}}
			}, others: []exp{required},
		},
	} {
		all := append([]exp{buttonExperiment(tt.change), runningExperiment(3, "for_devices", "wifi", 0, 1)}, tt.others...)
		s := buildSnapshot(t, experiment.Definitions{Experiments: all, Domains: tt.domains})
		q := experiment.Question{Unit: unit(1), Attributes: map[string]any{"young": false}, Experiments: []string{"button"}}
		got := s.Accounts(q, tt.known, epoch)
		if len(got) != 1+len(tt.others) || !strings.Contains(got[0].Why, want) {
			t.Errorf("want one account per user experiment, the first containing %q, got %+v", want, got)
			continue
		}
		decisions, fresh := s.Decide(q, tt.known, epoch)
		if diff := cmp.Diff(decisions[0], got[0].Decision, cmp.Comparer(experiment.Value.Equal)); diff != "" || got[0].Pending != (len(fresh) > 0) {
			t.Errorf("%s: pending %v (-decided +explained):\n%s", want, got[0].Pending, diff)
		}
	}
}
