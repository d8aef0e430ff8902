package report_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
)

// A report does not depend on whether the IDs of a user are merged before or after the import of their assignments.
func TestReport_ofAssignmentsThatAreImportedForMergedIDs(t *testing.T) {
	t.Parallel()
	early, late := time.Now().Add(-3*time.Hour), time.Now().Add(-time.Hour)
	row := func(id, treatment string, at time.Time) experiment.ImportedAssignment {
		return experiment.ImportedAssignment{Unit: unit(id), Treatment: treatment, At: at}
	}
	for name, tt := range map[string]struct {
		batches             [][]experiment.ImportedAssignment
		buyers, conflicting int64
	}{
		"two treatments":  {batches: [][]experiment.ImportedAssignment{{row("cookie", "a", early), row("account", "b", late)}}, conflicting: 1},
		"one treatment":   {batches: [][]experiment.ImportedAssignment{{row("cookie", "a", early), row("account", "a", late)}}, buyers: 1},
		"an added time":   {batches: [][]experiment.ImportedAssignment{{row("cookie", "a", time.Time{})}, {row("cookie", "a", early)}}, buyers: 1},
		"an earlier time": {batches: [][]experiment.ImportedAssignment{{row("cookie", "a", late)}, {row("cookie", "a", early)}}, buyers: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for mergeAfter := range len(tt.batches) + 1 {
				f := newFixture(t)
				f.runStore(t)
				f.createDraft(t, nil, map[string]int{"a": 1, "b": 1}, "a", "b")
				f.startExperiment(t)
				f.importEvents(t, purchase("account", early.Add(time.Hour), 100, "EUR"))
				for i := range len(tt.batches) + 1 {
					if i == mergeAfter {
						f.mergeIdentities(t, "cookie", "account")
					}
					if i < len(tt.batches) {
						_, err := f.ImportAssignments(t.Context(), experiment.AssignmentImport{Experiment: "button", UnitType: "user", Exposed: true, Rows: tt.batches[i]})
						testkit.NoError(t, err)
					}
				}
				r := f.readReport(t)
				if buyers := r.Metrics[0].Results[0].Converted; buyers != tt.buyers || r.LeftOut.Conflicting != tt.conflicting {
					t.Errorf("with the merge after %d batches: %d buyers and %d conflicting units", mergeAfter, buyers, r.LeftOut.Conflicting)
				}
			}
		})
	}
}

func TestReport_ignoresMergedAssignmentsFromAfterTheStop(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.runStore(t)
	user := s.exposeNewUnits("a", 1)[0]
	s.advanceClock(time.Hour)
	s.moveToState(experiment.StateStopped)
	s.advanceClock(time.Hour)
	s.importExposures(t, "b", s.now(), "laptop")
	s.mergeIdentities(t, "laptop", user)
	if r := s.readCurrentReport(); r.Exposed() != 1 || r.LeftOut.Conflicting != 0 {
		t.Errorf("%d units count, and %d are conflicting", r.Exposed(), r.LeftOut.Conflicting)
	}
}

// Whether a unit counts must not depend on whether its second treatment equals its first.
func TestReport_countsConflictingUnitsThatSawOnlyTheirSecondTreatment(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.runStore(t)
	load := func(treatment string, exposed bool, ids ...string) {
		in := experiment.AssignmentImport{Experiment: "button", UnitType: "user", Exposed: exposed}
		for _, id := range ids {
			in.Rows = append(in.Rows, experiment.ImportedAssignment{Unit: unit(id), Treatment: treatment, At: s.now()})
		}
		testkit.Must(s.ImportAssignments(t.Context(), in))(t)
	}
	load("a", false, "phone", "account")
	s.advanceClock(time.Hour)
	load("b", true, "laptop", "account")
	s.mergeIdentities(t, "laptop", "phone")
	s.recordPurchases(s.now(), "laptop", "account")
	s.advanceClock(time.Hour)
	r := testkit.Must(s.ReportWith(t.Context(), "button", report.Settings{Conflicting: true}))(t)
	if first := r.Metrics[0].Results[0]; first.Units != 2 || first.Converted != 2 {
		t.Errorf("the first treatment has %d units and %d buyers, want 2 of each", first.Units, first.Converted)
	}
	if r := s.readCurrentReport(); r.Exposed() != 0 || r.LeftOut.Conflicting != 2 {
		t.Errorf("by default, %d units count, and %d are conflicting", r.Exposed(), r.LeftOut.Conflicting)
	}
}
