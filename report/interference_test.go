package report_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

// startRival starts an experiment in its own layer whose treatment b sets the parameter chat.
func (s *story) startRival(key string) {
	ctx, d := s.t.Context(), experiment.Definition{Key: key, Layer: key, Slots: []experiment.SlotRange{{From: 0, To: experiment.SlotCount}}}
	d.Treatments = []experiment.Treatment{{Key: "a", Control: true, Weight: 1}, {Key: "b", Weight: 1}}
	setFlag("chat")(&d)
	testkit.Must(s.CreateLayer(ctx, experiment.Layer{Key: key, UnitType: "user"}))(s.t)
	testkit.Must(s.CreateExperiment(ctx, d))(s.t)
	testkit.Must(s.MoveExperiment(ctx, key, experiment.StateRunning, 0))(s.t)
	s.advanceClock(time.Hour)
}

func (s *story) shipRival(key string) {
	testkit.Must(s.StepExperiment(s.t.Context(), key, experiment.Step{To: experiment.StateStopped, Outcome: experiment.Outcome{Ship: "b"}}, 0))(s.t)
}

func (s *story) putChat(rules ...experiment.FlagRule) {
	d := experiment.FlagDefinition{Key: "chat", Description: s.now().String(), Default: experiment.BoolValue(false), Rules: rules}
	testkit.Must(s.Flags().Put(s.t.Context(), d, 0))(s.t)
}

func (s *story) putDomainValue(name string) {
	d := experiment.Domain{Key: experiment.EveryoneDomain, Values: map[string]experiment.Value{name: experiment.BoolValue(true)}}
	testkit.Must(s.PutDomain(s.t.Context(), d, 0))(s.t)
}

func listInterference(r report.Report) string {
	var found []string
	for _, i := range r.Interference {
		found = append(found, i.Kind+" "+i.Key)
	}
	return strings.Join(found, ", ")
}

// The served values are the independent evidence: the report must warn exactly if an exposed unit's value has changed.
func TestReport_warnsIfOtherDefinitionsChangeTheServedValues(t *testing.T) {
	t.Parallel()
	on, nothing := experiment.FlagRule{Value: experiment.BoolValue(true)}, func(*story) {}
	createFlag := func(s *story) { s.putChat() }
	for _, c := range []struct {
		name           string
		before, change func(*story)
	}{
		{"a later key starts", nothing, func(s *story) { s.startRival("winter") }},
		{"an earlier key starts", nothing, func(s *story) { s.startRival("autumn") }},
		{"an earlier key ships", func(s *story) { s.startRival("autumn") }, func(s *story) { s.shipRival("autumn") }},
		{"a shipped value stays", func(s *story) { s.startRival("winter"); s.shipRival("winter") }, nothing},
		{"a domain sets the value", nothing, func(s *story) { s.putDomainValue("chat") }},
		{"a domain sets another value", nothing, func(s *story) { s.putDomainValue("theme") }},
		{"a later key starts on a flag", createFlag, func(s *story) { s.startRival("winter") }},
		{"a lower position starts", func(s *story) { s.putChat(experiment.FlagRule{Experiment: "winter"}) }, func(s *story) { s.startRival("winter") }},
		{"a flag gets a rule", createFlag, func(s *story) { s.putChat(on) }},
		{"a flag gets a description", createFlag, createFlag},
		{"a scheduled step passes", func(s *story) {
			s.putChat(experiment.FlagRule{Value: on.Value, Rollout: experiment.Rollout{Schedule: []experiment.RolloutStep{{At: s.now().Add(24 * time.Hour), Percent: 100}}}})
		}, func(s *story) { s.advanceClock(48 * time.Hour) }},
	} {
		for _, setsControl := range []bool{true, false} {
			t.Run(fmt.Sprint(c.name, ", the control has a value: ", setsControl), func(t *testing.T) {
				t.Parallel()
				s := newStory(t, func(d *experiment.Definition) {
					d.Slots = []experiment.SlotRange{{From: 0, To: experiment.SlotCount}}
					if setFlag("chat")(d); !setsControl {
						d.Treatments[0].Values = nil
					}
				})
				s.runStore(t)
				c.before(s)
				s.advanceClock(time.Hour)
				users := slices.Concat(s.exposeNewUnits("a", 30), s.exposeNewUnits("b", 30))
				serve := func() (values []bool) {
					for _, id := range users {
						answer := testkit.Must(s.Decide(t.Context(), experiment.Question{Unit: unit(id), Flags: []string{experiment.AllFlags}}))(t)
						if len(answer.Flags) == 0 {
							answer = testkit.Must(s.Decide(t.Context(), experiment.Question{Unit: unit(id)}))(t)
						}
						values = append(values, answer.Values["chat"] == on.Value)
					}
					return values
				}
				original, changedAt := serve(), s.now().Add(time.Hour)
				s.advanceClock(time.Hour)
				c.change(s)
				s.advanceClock(time.Hour)
				hasChanged, r := !slices.Equal(original, serve()), s.readCurrentReport()
				isWarned := slices.ContainsFunc(r.Warnings, func(w string) bool { return strings.Contains(w, "may not have got the values") })
				if isWarned != hasChanged {
					t.Errorf("the values have changed: %t, but the warnings are %q", hasChanged, r.Warnings)
				}
				earlier := testkit.Must(s.ReportWith(t.Context(), "button", report.Settings{DateRange: content.DateRange{To: changedAt.Add(-time.Minute)}}))(t)
				if found := listInterference(earlier); found != "" {
					t.Errorf("a date range before the change lists %s", found)
				}
			})
		}
	}
}

func TestReport_warnsOfEventsAfterTheTreatmentsEnded(t *testing.T) {
	t.Parallel()
	for outcome, want := range map[experiment.Outcome]string{{}: "ended_by_stop button", {Ship: "b"}: "ended_by_stop button", {Keep: true}: ""} {
		s := newStory(t, nil)
		s.simulateWave(100, 10, 12)
		s.takeStep(experiment.Step{To: experiment.StateStopped, Outcome: outcome})
		r := testkit.Must(s.ReportWith(t.Context(), "button", report.Settings{AfterStop: 24 * time.Hour}))(t)
		if got := listInterference(r); got != want || strings.Contains(r.Answer, "may hide an effect") != (want != "") {
			t.Errorf("after the outcome %+v, the report lists %q, want %q; its answer is %q", outcome, got, want, r.Answer)
		}
		if got := listInterference(s.readCurrentReport()); got != "" {
			t.Errorf("the default report lists %q", got)
		}
	}
}

func TestHoldout_warnsOfShippedTreatments(t *testing.T) {
	t.Parallel()
	for withholds, want := range map[bool]string{false: "shipped_to_holdout winter", true: ""} {
		s := newStory(t, nil)
		testkit.Must(s.PutDomain(t.Context(), experiment.Domain{Key: experiment.EveryoneDomain, Holdout: 3000, Withhold: withholds}, 0))(t)
		s.startRival("winter")
		s.shipRival("winter")
		s.advanceClock(time.Hour)
		if got := listInterference(testkit.Must(s.Holdout(t.Context(), content.HoldoutQuery{Domain: experiment.EveryoneDomain}))(t)); got != want {
			t.Errorf("with withhold_shipped %t, the report lists %q, want %q", withholds, got, want)
		}
	}
}

// An experiment can ship long after its stop, and can take the treatment back, so only its versions show when a holdout got the treatment.
func TestHoldout_findsEveryShipInItsTimeRange(t *testing.T) {
	t.Parallel()
	stop := func(o experiment.Outcome) experiment.Step {
		return experiment.Step{To: experiment.StateStopped, Outcome: o}
	}
	keep, ship, control := stop(experiment.Outcome{Keep: true}), stop(experiment.Outcome{Ship: "b"}), stop(experiment.Outcome{Ship: "a"})
	for name, c := range map[string]struct {
		before, during, after []experiment.Step
		isListed              bool
	}{
		"a ship after an earlier stop":       {before: []experiment.Step{keep}, during: []experiment.Step{ship}, isListed: true},
		"a ship that replaces the control":   {before: []experiment.Step{control}, during: []experiment.Step{ship}, isListed: true},
		"a ship that is taken back":          {during: []experiment.Step{ship, control}, isListed: true},
		"a ship that is taken back later":    {during: []experiment.Step{ship}, after: []experiment.Step{control}, isListed: true},
		"a stop that precedes a later ship":  {during: []experiment.Step{keep}, after: []experiment.Step{ship}},
		"an earlier ship that is taken back": {before: []experiment.Step{ship}, during: []experiment.Step{control}},
		"an earlier ship that is narrowed":   {before: []experiment.Step{ship}, during: []experiment.Step{stop(experiment.Outcome{Ship: "b", TestedAudience: true})}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStory(t, nil)
			testkit.Must(s.PutDomain(t.Context(), experiment.Domain{Key: experiment.EveryoneDomain, Holdout: 3000}, 0))(t)
			s.startRival("winter")
			takeSteps := func(steps []experiment.Step) (first time.Time) {
				s.advanceClock(72 * time.Hour)
				first = s.now()
				for _, step := range steps {
					testkit.Must(s.StepExperiment(t.Context(), "winter", step, 0))(t)
					s.advanceClock(time.Hour)
				}
				return first
			}
			takeSteps(c.before)
			at := takeSteps(c.during)
			takeSteps(c.after)
			q := content.HoldoutQuery{Domain: experiment.EveryoneDomain, From: at.AddDate(0, 0, -1).Format(time.DateOnly), To: at.AddDate(0, 0, 1).Format(time.DateOnly)}
			found := testkit.Must(s.Holdout(t.Context(), q))(t).Interference
			if c.isListed != (len(found) > 0) || len(found) > 1 || c.isListed && found[0].At.Sub(at).Abs() > time.Minute {
				t.Errorf("the report lists %+v; want the ship at %v: %t", found, at, c.isListed)
			}
		})
	}
}
