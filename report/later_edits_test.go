package report_test

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

func TestReport_ignoresTreatmentsFromAfterTheStop(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) { d.FixedHorizon = true })
	s.simulateWave(1000, 100, 130)
	s.moveToState(experiment.StateStopped)
	describe := func() (string, content.Method, int) {
		r := s.readCurrentReport()
		return r.Answer, r.Method, len(r.Treatments) + len(testkit.Must(s.History(t.Context(), "button", content.HistoryQuery{}))(t).Days[0].Treatments)
	}
	answer, method, treatments := describe()
	s.revise(func(d *experiment.Definition) {
		d.Treatments = append(d.Treatments, experiment.Treatment{Key: "c", Weight: 1})
	})
	if laterAnswer, laterMethod, later := describe(); laterAnswer != answer || !cmp.Equal(laterMethod, method) || later != treatments {
		t.Errorf("a later treatment changes %q to %q, and the method:\n%s", answer, laterAnswer, cmp.Diff(method, laterMethod))
	}
	s.importExposures(t, "c", s.now().Add(-time.Hour), "late") // The run had a treatment that its definition lacked.
	s.expectReport("100/1000 130/1000 0/1")
}

// Another system often goes on logging assignments after it has shipped the winner to all users.
func TestReport_ignoresConflictsFromAfterTheStop(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.runStore(t)
	before := s.now().Add(-time.Minute)
	users := s.exposeNewUnits("a", 10)
	s.simulateWave(10, 0, 0)
	testkit.NoError(t, s.Alias(t.Context(), unit("phone"), unit(users[1])))
	s.advanceClock(time.Hour)
	s.moveToState(experiment.StateStopped)
	s.advanceClock(time.Hour)
	in := experiment.AssignmentImport{Experiment: "button", UnitType: "user", Exposed: true, Rows: []experiment.ImportedAssignment{
		{Unit: unit(users[0]), Treatment: "b", At: s.now()}, {Unit: unit("phone"), Treatment: "b", At: s.now()}, {Unit: unit(users[2]), Treatment: "b", At: before},
	}}
	result := testkit.Must(s.ImportAssignments(t.Context(), in))(t)
	if len(result.Rejected) != len(in.Rows) || strings.Contains(result.Rejected[0].Reason, "sorted") || !strings.Contains(result.Rejected[2].Reason, "sorted") {
		t.Errorf("the import has the result %+v, want that it rejects all rows, and the last as out of order", result)
	}
	s.expectReport("0/19 0/10")
}

func TestReport_holdoutDoesNotBiasARunWithoutTraffic(t *testing.T) {
	t.Parallel()
	for wantEdits, slots := range [][]experiment.SlotRange{{}, {{From: 0, To: 10_000}}} {
		s := newStory(t, func(d *experiment.Definition) { d.Slots = slots })
		s.simulateWave(10, 0, 0)
		s.advanceClock(time.Hour)
		testkit.Must(s.PutDomain(t.Context(), experiment.Domain{Key: experiment.EveryoneDomain, Holdout: 500}, 0))(t)
		if edits := s.readCurrentReport().Edits; len(edits) != wantEdits {
			t.Errorf("with the slots %v, the biasing edits are %+v", slots, edits)
		}
	}
}

// The weights change from 9:1 to 1:9, and the share of gold users changes at the same time. All users convert at 30 %.
func TestReport_checksAndEstimatesConsiderThePeriods(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) { d.FixedHorizon, d.Treatments[0].Weight = true, 9 })
	for period, goldOfTen := range []int{2, 6} {
		var events []experiment.Event
		for i, treatment := range []string{"a", "b"} {
			ids := s.exposeNewUnits(treatment, []int{900, 100}[(i+period)%2])
			for j, id := range ids {
				events = append(events, withTier(newEvent(id, "view", s.now()), map[bool]string{true: "gold", false: "basic"}[j%10 < goldOfTen]))
			}
			s.recordPurchases(s.now(), ids[:len(ids)*3/10]...)
		}
		s.importEvents(t, events...)
		s.revise(func(d *experiment.Definition) { d.Treatments[0].Weight, d.Treatments[1].Weight = 1, 9 })
	}
	s.moveToState(experiment.StateStopped)
	r := testkit.Must(s.ReportWith(t.Context(), "button", report.Settings{By: "tier", Outlook: true}))(t)
	if r.Breakdown.IsUneven {
		t.Error("the breakdown is called uneven, although the tiers are balanced within each period")
	}
	want := 2.8016 * math.Sqrt(0.3*0.7/(2/(1.0/900+1.0/100))) / 0.3
	if got := r.Outlook.Detectable.Value; math.Abs(got/want-1) > 0.1 {
		t.Errorf("the minimum detectable lift is %.3f, want about %.3f", got, want)
	}
}
