package report_test

import (
	"slices"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// A report must finish after a bulk load, while the planner statistics still describe nearly empty tables.
func TestReport_afterALoad(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-time.Hour)
	f.importExposures(t, "blue", at, "b")
	f.importEvents(t, purchase("b", at, 100, "EUR"))
	if _, err := f.pool.Exec(t.Context(), `ANALYZE assignment, exposure, event`); err != nil {
		t.Fatal(err)
	}
	const many = 20_000
	var events []experiment.Event
	for _, treatment := range []string{"blue", "green"} {
		ids := units(treatment, many)
		for batch := range slices.Chunk(ids, 5000) {
			f.importExposures(t, treatment, at, batch...)
		}
		for _, id := range ids {
			events = append(events, purchase(id, at, 100, "EUR"))
		}
	}
	f.importEvents(t, events...)
	for _, r := range f.readReport(t).Metrics[0].Results {
		if r.Converted < many {
			t.Errorf("%s: %d units converted, want %d", r.Treatment, r.Converted, many)
		}
	}
}
