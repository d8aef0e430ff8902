package report_test

import (
	"context"
	"errors"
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

const changedVerdict = "The verdict has changed"

// stopWithWinner stops a run in which b wins with 400 buyers against 100, and returns the time of the purchases.
func (s *story) stopWithWinner() time.Time {
	s.t.Helper()
	s.simulateWave(1000, 100, 400)
	boughtAt := s.now()
	s.advanceClock(time.Minute)
	_, err := s.MoveExperiment(s.t.Context(), "button", experiment.StateStopped, 0)
	testkit.NoError(s.t, err)
	return boughtAt
}

// importLateBuyers makes the first n units of the control buyers.
func (s *story) importLateBuyers(at time.Time, n int) {
	s.t.Helper()
	s.advanceClock(time.Second)
	s.recordPurchases(at, units("a1-", n)...)
}

func (s *story) conclude() {
	s.t.Helper()
	s.advanceClock(time.Minute)
	_, err := s.PutConclusion(s.t.Context(), "button", experiment.Conclusion{Run: 1, Text: "Decided."})
	testkit.NoError(s.t, err)
}

func (s *story) runVerdictTask() {
	s.t.Helper()
	err := s.VerdictTask().Step(s.t.Context())
	for errors.Is(err, context.DeadlineExceeded) { // On a busy host, the task needs another step.
		err = s.VerdictTask().Step(s.t.Context())
	}
	testkit.NoError(s.t, err)
}

// expectVerdictChange checks the occasion and the two winners in the report with the given settings. An empty want means no change.
func (s *story) expectVerdictChange(settings report.Settings, want string) report.Report {
	s.t.Helper()
	r, err := s.ReportWith(s.t.Context(), "button", settings)
	testkit.NoError(s.t, err)
	got := ""
	if c := r.VerdictChange; c != nil {
		got = string(c.Occasion) + ": " + c.Recorded.Winner + " -> " + c.Current.Winner
	}
	warns := slices.ContainsFunc(r.Warnings, func(w string) bool { return strings.HasPrefix(w, changedVerdict) })
	if got != want || warns != (want != "") || warns != slices.Contains(r.Gist().Troubles, "verdict changed") {
		s.t.Fatalf("with %+v, the change is %q with the warnings %q, want %q", settings, got, r.Warnings, want)
	}
	return r
}

func TestVerdict_followsTheDecisions(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) { d.Treatments[1].Name = "Big button" })
	boughtAt := s.stopWithWinner()
	s.runVerdictTask()
	s.importLateBuyers(boughtAt, 110)
	s.expectVerdictChange(report.Settings{}, "")

	s.importLateBuyers(boughtAt, 380)
	r := s.expectVerdictChange(report.Settings{}, "stop: b -> ")
	expectText(t, r, "since the run was stopped on 2025-06-01 02:01 UTC. Then: b wins on bought; b vs a is 40 % vs 10 % (+300 %,",
		"Now: no winner on bought; b vs a is 40 % vs 38 % (+5.26 %,")
	if was := r.VerdictChange.Recorded; was.Outcome != content.OutcomeWon || was.Results[0].Converted != 100 || was.Results[1].Value.Value != 0.4 {
		t.Errorf("the recorded verdict is %+v, want 100 against 400 buyers", was)
	}
	content.NamesOf(s.d).Put(&r)
	expectText(t, r, "Then: “Big button” wins on bought; “Big button” vs a is")
	s.expectVerdictChange(report.Settings{Afresh: true, Days: 1}, "stop: b -> ")
	s.expectVerdictChange(report.Settings{AfterStop: time.Hour}, "")

	s.advanceClock(time.Minute)
	_, err := s.StepExperiment(t.Context(), "button", experiment.Step{To: experiment.StateStopped, Outcome: experiment.Outcome{Ship: "b"}}, 0)
	testkit.NoError(s.t, err)
	s.runVerdictTask()
	s.importLateBuyers(boughtAt, 900)
	expectText(t, s.expectVerdictChange(report.Settings{}, "ship:  -> a"), "since a treatment was shipped", "Now: a (control) wins on bought")

	// Archiving and a new run are no decisions about the first run, whose conclusion can still be written.
	s.advanceClock(time.Minute)
	_, err = s.StepExperiment(t.Context(), "button", experiment.Step{NewRun: true}, 0)
	testkit.NoError(s.t, err)
	s.runVerdictTask()
	s.expectVerdictChange(report.Settings{Run: 1}, "ship:  -> a")
	s.conclude()
	s.runVerdictTask()
	s.revise(func(d *experiment.Definition) { d.Description = "second run" })
	s.recordPurchases(boughtAt, units("b2-", 900)...)
	s.expectVerdictChange(report.Settings{Run: 1}, "written_conclusion: a -> ")
	testkit.NoError(s.t, s.DeleteConclusion(t.Context(), "button", 1))
	s.expectVerdictChange(report.Settings{Run: 1}, "written_conclusion: a -> ")
}

func TestVerdict_changesWithAMetric(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.stopWithWinner()
	s.runVerdictTask()
	s.revise(func(d *experiment.Definition) { d.Metrics[0].LowerIsBetter = true })
	s.expectVerdictChange(report.Settings{}, "stop: b -> a")
}

func TestVerdict_leavesTheSummaryWithTheConclusion(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	boughtAt := s.stopWithWinner()
	s.runVerdictTask()
	s.importLateBuyers(boughtAt, 380)
	_, err := s.Gist(t.Context(), "button")
	testkit.NoError(s.t, err)
	for _, isChanged := range []bool{true, false} {
		list, err := s.Gists(t.Context())
		testkit.NoError(s.t, err)
		if got := list.Gists[0].Troubles; slices.Contains(got, "verdict changed") != isChanged {
			t.Errorf("the stored summary has the problems %q, want a changed verdict: %t", got, isChanged)
		}
		s.conclude()
		s.runVerdictTask()
	}
}

func TestVerdict_replacesTheSummaryOfTheRunningExperiment(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	testkit.Must(s.Gist(t.Context(), "button"))(t)
	s.stopWithWinner()
	s.runVerdictTask()
	if got := testkit.Must(s.Gists(t.Context()))(t).Gists[0]; !strings.Contains(got.Answer, "b is the winner") {
		t.Errorf("the stored summary is %+v", got)
	}
}

func TestVerdict_isNeverAStoredResult(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.Reporter = s.runReporter(t, report.Options{StoreAbove: 1, Now: s.now})
	boughtAt := s.stopWithWinner()
	s.expectReport("100/1000 400/1000")
	s.importLateBuyers(boughtAt, 380)
	s.conclude()
	for isRecorded, steps := false, 0; !isRecorded && steps < 30; steps++ { // The task does not wait for a slow computation.
		s.runVerdictTask()
		testkit.NoError(s.t, s.pool.QueryRow(t.Context(), `SELECT occasion = 'written_conclusion' FROM run_verdict`).Scan(&isRecorded))
	}
	s.importLateBuyers(boughtAt, 900)
	r := s.expectVerdictChange(report.Settings{Afresh: true}, "written_conclusion:  -> a")
	if got := r.VerdictChange.Recorded.Results[0].Converted; got != 380 {
		t.Errorf("the recorded verdict has %d buyers in the control, want 380", got)
	}
}

func TestVerdict_waitsForTheEventsOfAPastRun(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.simulateWave(1000, 0, 0)
	boughtAt := s.now()
	s.moveToState(experiment.StateStopped)
	s.runVerdictTask()
	s.advanceClock(48 * time.Hour)
	s.recordPurchases(boughtAt, append(units("a1-", 100), units("b2-", 400)...)...)
	s.expectVerdictChange(report.Settings{}, "")
	s.importLateBuyers(boughtAt, 380)
	expectText(t, s.expectVerdictChange(report.Settings{}, "stop: b -> "),
		"since 2025-06-03 02:02 UTC, when it was first recorded after the run was stopped on 2025-06-01 02:01 UTC.")
}

func TestVerdict_comparesTheSummaryOfAnEarlierRelease(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	boughtAt := s.stopWithWinner()
	s.exec(`INSERT INTO run_verdict SELECT id, 'upgrade', $1, '{"at": "2025-06-01T03:00:00Z", "outcome": "won", "answer": "b is the winner."}' FROM run`, s.now())
	s.expectVerdictChange(report.Settings{}, "")
	s.importLateBuyers(boughtAt, 380)
	expectText(t, s.expectVerdictChange(report.Settings{}, "upgrade:  -> "), "03:00 UTC, before an upgrade of xpd. Then: “b is the winner.” Now: no winner")
}

// An erasure between archiving and the restore keeps the run frozen, and leaves a recomputation without the user's events.
func TestVerdict_ignoresARecomputationThatLacksEvents(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.importPastRun(dayOf2025(time.February, 10))
	s.moveToState(experiment.StateStopped)
	s.runVerdictTask()
	file := s.archiveBefore("2025-03")[0]
	_, err := s.ForgetUnit(t.Context(), unit("a0"))
	testkit.NoError(s.t, err)
	for _, restored := range []int{0, 30} {
		if restored > 0 {
			s.restore(file[:restored])
		}
		s.expectVerdictChange(report.Settings{}, "")
		if _, err := s.ReportWith(t.Context(), "button", report.Settings{Afresh: true}); !strings.Contains(fmt.Sprint(err), "xpd import archived") {
			t.Errorf("with %d restored events, the recomputation returned %v, want a refusal", restored, err)
		}
	}
	s.restore(file)
	s.expectVerdictChange(report.Settings{}, "")
	expectText(t, s.expectVerdictChange(report.Settings{Afresh: true}, ""), "could not be restored, because their users were erased")

	// A breakdown also lacks these events, so its report must not become the record of a decision.
	s.conclude()
	s.expectVerdictChange(report.Settings{Days: 1}, "")
	s.expectVerdictChange(report.Settings{}, "")
	s.expectVerdictChange(report.Settings{Days: 2}, "")
}

func withGuardrail(d *experiment.Definition) {
	d.Metrics = append(d.Metrics, experiment.Metric{Key: "played", Name: "Players", Kind: experiment.MetricConversion, Event: "rounds", Guardrail: true, Margin: 0.2})
}

func (s *story) importPlayers(at time.Time, ids ...string) {
	s.t.Helper()
	var events []experiment.Event
	for _, id := range ids {
		events = append(events, newRoundsEvent(id, at, 1))
	}
	s.advanceClock(time.Second)
	s.importEvents(s.t, events...)
}

func TestVerdict_changesWithAGuardrail(t *testing.T) {
	t.Parallel()
	s := newStory(t, withGuardrail)
	at := s.stopWithWinner()
	s.runVerdictTask()
	s.importPlayers(at, append(units("a1-", 700), units("b2-", 700)...)...)
	expectText(t, s.expectVerdictChange(report.Settings{}, "stop: b -> b"), "from “insufficient data” to “within margin”")
	s.conclude()
	s.runVerdictTask()
	s.importPlayers(at, units("a1-", 710)...)
	s.expectVerdictChange(report.Settings{}, "")

	s.importPlayers(at, units("a1-", 950)...)
	r := s.expectVerdictChange(report.Settings{}, "written_conclusion: b -> b")
	expectText(t, r, "The guardrail played for b has changed from “within margin” to “worse”.")
	content.NamesOf(s.d).Put(&r)
	expectText(t, r, "The guardrail Players for b has changed")
	if got := r.VerdictChange.Current.Guardrails[0].Metric; got != "played" {
		t.Errorf("the verdict names the guardrail %q, want its key", got)
	}

	// A verdict from before guardrails were recorded has nothing to compare.
	s.exec(`UPDATE run_verdict SET verdict = verdict - 'guardrails'`)
	s.expectVerdictChange(report.Settings{Days: 1}, "")
}
