package report_test

import (
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// A report lists exactly the edits that can bias its result.
func TestReport_edits(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	d := f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	d.Slots = []experiment.SlotRange{{From: 0, To: experiment.SlotCount}} // A holdout affects only a run with traffic.
	f.startExperiment(t)
	revise := func() {
		t.Helper()
		anna := experiment.WithNote(t.Context(), experiment.Note{Author: "anna"})
		if _, err := f.ReviseExperiment(anna, d, 0); err != nil {
			t.Fatal(err)
		}
	}
	d.Treatments[0].Values = map[string]experiment.Value{"size": experiment.IntValue(2)} // No unit is enrolled yet.
	revise()
	f.importExposures(t, "blue", time.Now(), units("b", 6)...)
	f.importExposures(t, "green", time.Now(), units("g", 3)...)
	d.Description, d.Treatments[0].Weight = "harmless", 2
	revise()
	if r := f.readReport(t); len(r.Edits) != 0 {
		t.Errorf("the report lists harmless edits: %+v", r.Edits)
	}
	d.Treatments[0].Values = nil
	revise()
	r := f.readReport(t)
	if len(r.Edits) != 1 || r.Edits[0].Field != "treatments.blue.values" || r.Edits[0].Author != "anna" || r.Edits[0].Version != 5 || r.Edits[0].Why == "" {
		t.Fatalf("edits = %+v, want the edit of blue's values", r.Edits)
	}
	var text strings.Builder
	if err := r.WriteText(&text); err != nil || !strings.Contains(text.String(), "possible bias: treatments.blue.values was changed") {
		t.Errorf("the text does not mention the edit: %v\n%s", err, text.String())
	}
	h, err := f.History(t.Context(), "button", content.HistoryQuery{})
	if err != nil || len(h.Warnings) != 1 || !strings.Contains(h.Warnings[0], "treatments.blue.values was changed") || strings.Contains(h.Warnings[0], "anna") {
		t.Errorf("the daily history has the warnings %q, want the edit without its author: %v", h.Warnings, err)
	}
	if _, err := f.StepExperiment(t.Context(), "button", experiment.Step{NewRun: true}, 0); err != nil {
		t.Fatal(err)
	}
	if r := f.readReport(t); len(r.Edits) != 0 {
		t.Errorf("a new run lists the edits of the previous run: %+v", r.Edits)
	}

	// Edits of the segments and domains that the experiment uses also count, but only after the first unit is enrolled.
	bob := experiment.WithNote(t.Context(), experiment.Note{Author: "bob"})
	putSegment := func(rule string) {
		t.Helper()
		if _, err := f.PutSegment(bob, experiment.Segment{Key: "staff", Rule: rule}, 0); err != nil {
			t.Fatal(err)
		}
	}
	putSegment(`age > 1`)
	d.Eligible = `!segment("staff")`
	revise()
	putSegment(`age > 2`)
	f.importExposures(t, "blue", time.Now(), units("c", 2)...)
	putSegment(`age > 3`)
	for _, id := range []string{"c0", "c1", "c0"} {
		if _, err := f.ListUnits(bob, "staff", []experiment.UnitKey{unit(id).Key()}); err != nil {
			t.Fatal(err)
		}
	}
	for _, holdout := range []int{500, 0} { // Reducing the holdout only adds units, so the report does not list that edit.
		if _, err := f.PutDomain(bob, experiment.Domain{Key: experiment.EveryoneDomain, Holdout: holdout}, 0); err != nil {
			t.Fatal(err)
		}
	}
	var fields []string
	for _, e := range f.readReport(t).Edits {
		if e.Author != "bob" {
			t.Errorf("edit %+v, want bob's", e)
		}
		fields = append(fields, e.Field+" "+e.Why)
	}
	if len(fields) != 3 || !strings.HasPrefix(fields[0], "segments.staff.rule enrolled units stay enrolled") ||
		!strings.HasPrefix(fields[1], "segments.staff.units ") || !strings.HasSuffix(fields[1], " (2 edits of the same kind followed)") ||
		!strings.HasPrefix(fields[2], "domains.everyone.holdout ") {
		t.Errorf("edits of segments and domains = %q", fields)
	}
}
