package report_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

func (s *story) takeStep(step experiment.Step) {
	s.t.Helper()
	_, err := s.StepExperiment(s.t.Context(), "button", step, 0)
	testkit.NoError(s.t, err)
	s.advanceClock(time.Hour)
}

func (s *story) createFlag(key string) {
	s.t.Helper()
	_, err := s.Flags().Put(s.t.Context(), experiment.FlagDefinition{Key: key, Default: experiment.BoolValue(false)}, 0)
	testkit.NoError(s.t, err)
}

func (s *story) switchFlag(key string, off bool) {
	s.t.Helper()
	_, err := s.Flags().SetKillSwitch(experiment.WithNote(s.t.Context(), experiment.Note{Author: "anna", Reason: "errors"}), key, off)
	testkit.NoError(s.t, err)
	s.advanceClock(time.Hour)
}

func setFlag(key string) func(*experiment.Definition) {
	return func(d *experiment.Definition) {
		for i, t := range d.Treatments {
			d.Treatments[i].Values = map[string]experiment.Value{key: experiment.BoolValue(!t.Control)}
		}
	}
}

func expectKillSwitches(t *testing.T, r report.Report, want ...string) {
	t.Helper()
	var got []string
	for _, p := range r.KillSwitches {
		got = append(got, p.Describe(func(at time.Time) string { return at.Format("15:04") }))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the periods under a kill switch (-want +got):\n%s", diff)
	}
}

func TestReport_listsTheTimeUnderKillSwitches(t *testing.T) {
	t.Parallel()
	s := newStory(t, setFlag("chat"))
	s.createFlag("chat")
	s.createFlag("other")
	s.switchFlag("other", true)
	s.switchFlag("chat", true)
	s.switchFlag("chat", false) // No unit is exposed yet.
	s.simulateWave(1000, 100, 225)
	if r := s.readCurrentReport(); r.Standing() != content.Sure || r.Gist().Troubles != nil {
		t.Errorf("before the outage: %q, %q", r.Warnings, r.Gist().Troubles)
	}

	s.switchFlag("chat", true)
	r := s.expectReport("100/1000 225/1000", "The kill switch of the flag chat was active for 1 hour so far", "kill switch: the flag chat has been switched off since")
	if got := r.Gist().Troubles; !slices.Equal(got, []string{"kill switch active"}) || r.Standing() != content.Doubtful {
		t.Errorf("during the outage, the problems are %q", got)
	}
	s.takeStep(experiment.Step{SwitchOff: true})
	s.switchFlag("chat", false)
	s.takeStep(experiment.Step{SwitchOn: true})
	r = s.expectReport("100/1000 225/1000", "The kill switch of the flag chat or the experiment was active for 3 hours.")
	first := []string{"the flag chat was switched off from 05:00 to 07:00, by anna: errors", "the experiment was switched off from 06:00 to 08:00"}
	expectKillSwitches(t, r, first...)
	if got := r.Gist().Troubles; !slices.Equal(got, []string{"diluted by a kill switch"}) {
		t.Errorf("after the outage, the problems are %q", got)
	}
	before, err := s.ReportWith(t.Context(), "button", report.Settings{DateRange: content.DateRange{To: r.KillSwitches[0].From}})
	testkit.NoError(s.t, err)
	expectKillSwitches(t, before)

	// A period ends with its run, and continues in the next run.
	s.switchFlag("chat", true)
	s.takeStep(experiment.Step{NewRun: true})
	expectKillSwitches(t, s.readCurrentReport(), "the flag chat has been switched off since 10:00, by anna: errors")
	earlier, err := s.ReportWith(t.Context(), "button", report.Settings{Run: 1})
	testkit.NoError(s.t, err)
	expectKillSwitches(t, earlier, append(first, "the flag chat was switched off from 09:00 to 10:00, by anna: errors")...)
}

func TestReport_ignoresFlagsThatWereNotInUse(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	for _, key := range []string{"deleted", "chat"} {
		s.createFlag(key)
		s.switchFlag(key, true)
	}
	testkit.NoError(s.t, s.Flags().Delete(t.Context(), "deleted", true))
	s.simulateWave(20, 1, 1)
	s.revise(setFlag("deleted"))
	s.revise(setFlag("chat"))
	s.revise(setFlag("deleted"))
	expectKillSwitches(t, s.readCurrentReport(), "the flag chat was switched off from 04:03 to 04:05, by anna: errors")
}

func TestGist_scheduledRunNeedsNoExposures(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) { d.Start = new(time.Date(2025, 6, 2, 0, 0, 0, 0, time.UTC)) })
	for _, want := range []string{"", "no exposures"} {
		g, err := s.Gist(t.Context(), "button")
		if err != nil || strings.Join(g.Troubles, ", ") != want {
			t.Errorf("the problems are %q, %v, want %q", g.Troubles, err, want)
		}
		s.advanceClock(day)
	}
}

func TestReport_deletionEndsTheKillSwitchOfAFlag(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.createFlag("chat")
	s.switchFlag("chat", true)
	testkit.NoError(s.t, s.Flags().Delete(t.Context(), "chat", true))
	s.revise(setFlag("chat"))
	s.simulateWave(20, 1, 1)
	s.createFlag("chat")
	expectKillSwitches(t, s.readCurrentReport())
}

func TestReport_listsTheTimeWithAWithdrawnTreatment(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.simulateWave(1000, 100, 100)
	s.revise(func(d *experiment.Definition) { d.Treatments[1].Weight, d.Treatments[1].Emptied = 0, true })
	r := s.expectReport("100/1000 100/1000", "Units of the treatment b did not get their treatment", "withdrawal: the treatment b has been withdrawn since")
	if got := r.Gist().Troubles; !slices.Equal(got, []string{"diluted by a withdrawal"}) {
		t.Errorf("the problems are %q", got)
	}
	s.revise(func(d *experiment.Definition) { d.Treatments[1].Weight, d.Treatments[1].Emptied = 1, false })
	r = s.expectReport("100/1000 100/1000", "the treatment b was withdrawn from", "may hide an effect")
	before, err := s.ReportWith(t.Context(), "button", report.Settings{DateRange: content.DateRange{To: r.Withdrawals[0].From}})
	if testkit.NoError(s.t, err); len(r.Withdrawals) != 1 || before.Withdrawals != nil {
		t.Errorf("the run has the withdrawals %+v, and the time before them has %+v", r.Withdrawals, before.Withdrawals)
	}
}
