package report_test

import (
	"math"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// Another system assigns the units. Its weights change from 9:1 to 1:1, and the base rate rises at the same time.
func TestReport_ofAssignmentsThatAreImportedAfterAChangeOfWeights(t *testing.T) {
	t.Parallel()
	for _, method := range []string{"batch", "part", "a later time first", "no time first"} {
		t.Run(method, func(t *testing.T) {
			t.Parallel()
			s := newStory(t, func(d *experiment.Definition) {
				d.Treatments[0].Weight = 9
				d.Slots = []experiment.SlotRange{}
			})
			s.runStore(t)
			s.advanceClock(time.Hour)
			early := s.now()
			s.advanceClock(time.Hour)
			s.revise(func(d *experiment.Definition) { d.Treatments[0].Weight = 1 })
			s.advanceClock(time.Hour)
			load := func(treatment string, at time.Time, n, buyers int) {
				ids := units(at.String()+treatment, n)
				times := map[string][]time.Time{"a later time first": {s.now()}, "no time first": {{}}}[method]
				for _, at := range append(times, at) {
					in := experiment.AssignmentImport{Experiment: "button", UnitType: "user", Exposed: true}
					for _, id := range ids {
						in.Rows = append(in.Rows, experiment.ImportedAssignment{Unit: unit(id), Treatment: treatment, At: at})
					}
					if method == "part" {
						testkit.Must(s.LoadAssignments(t.Context(), experiment.ImportPart{Import: uuid.New(), No: 1, Last: true}, in))(t)
					} else {
						testkit.Must(s.ImportAssignments(t.Context(), in))(t)
					}
				}
				s.recordPurchases(at, ids[:buyers]...)
			}
			late := s.now().Add(-time.Minute)
			load("a", early, 900, 90)
			load("b", early, 100, 10)
			load("a", late, 500, 150)
			load("b", late, 500, 150)
			r := s.readCurrentReport()
			if difference := r.Metrics[0].Comparisons()[0].Difference.Estimate.Value; r.SRM.Mismatch || math.Abs(difference) > 1e-9 {
				t.Errorf("the difference is %g, and the answer is %q", difference, r.Answer)
			}
		})
	}
}

func TestReport_assignmentsWithoutATimeGetTheCurrentWeights(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.advanceClock(time.Hour)
	s.revise(func(d *experiment.Definition) { d.Treatments[0].Weight = 9 })
	s.importExposures(t, "a", time.Time{}, units("a", 900)...)
	s.importExposures(t, "b", time.Time{}, units("b", 100)...)
	if r := s.readCurrentReport(); r.SRM.Mismatch {
		t.Errorf("the answer is %q", r.Answer)
	}
}

func TestReport_ofAStoppedRunHasTheWeightsAtTheStop(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.simulateWave(20, 2, 2)
	s.moveToState(experiment.StateStopped)
	s.advanceClock(time.Hour)
	s.revise(func(d *experiment.Definition) { d.Treatments[1].Weight = 3 })
	if got := s.readCurrentReport().Treatments[1].Weight; got != 1 {
		t.Errorf("the weight is %d, want 1", got)
	}
}
