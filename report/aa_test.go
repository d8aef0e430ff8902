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

// startWithBuyers starts the experiment button with 800 units in each treatment, of which the given numbers buy in euros.
func (f fixture) startWithBuyers(t *testing.T, d experiment.Definition, buyers ...int) (exposedAt time.Time) {
	t.Helper()
	d.Key, d.Layer, exposedAt = "button", "shop", time.Now().Add(-time.Hour)
	for i := range buyers {
		d.Treatments = append(d.Treatments, experiment.Treatment{Key: string(rune('a' + i)), Control: i == 0, Weight: 1})
	}
	_, err := f.CreateExperiment(t.Context(), d)
	testkit.NoError(t, err)
	f.startExperiment(t)
	for i, treatment := range d.Treatments {
		f.importExposures(t, treatment.Key, exposedAt, units(treatment.Key, 800)...)
		f.importPurchases(t, exposedAt, "EUR", units(treatment.Key, buyers[i]))
	}
	return exposedAt
}

func (f fixture) importPurchases(t *testing.T, at time.Time, currency string, ids []string) {
	t.Helper()
	var events []experiment.Event
	for _, id := range ids {
		events = append(events, purchase(id, at, 100, currency))
	}
	f.importEvents(t, events...)
}

func (f fixture) stopExperiment(t *testing.T) experiment.Experiment {
	t.Helper()
	e, err := f.MoveExperiment(t.Context(), "button", experiment.StateStopped, 0)
	testkit.NoError(t, err)
	return e
}

func expectAATest(t *testing.T, r report.Report, hasFailed bool) {
	t.Helper()
	answer, outcome := "The A/A test pass", content.OutcomeEven
	if hasFailed {
		answer, outcome = "The A/A test failed", content.OutcomeUntrusted
	}
	if g := r.Gist(); !strings.HasPrefix(r.Answer, answer) || r.Winner != "" || g.Outcome != outcome || slices.Contains(g.Troubles, "A/A test failed") != hasFailed {
		t.Errorf("the winner is %q and the summary is %+v, want %q", r.Winner, g, answer)
	}
}

func TestReport_aaTestCoversAllComparisons(t *testing.T) {
	t.Parallel()
	sales := []experiment.Metric{{Key: "sales", Kind: experiment.MetricSales, Event: "purchase"}}
	many := slices.Clone(sales)
	for i := range 10 {
		many = append(many, experiment.Metric{Key: fmt.Sprint("bought", i), Kind: experiment.MetricConversion, Event: "purchase", Observed: true})
	}
	for name, tt := range map[string]struct {
		metrics      []experiment.Metric
		buyers       []int
		dollarBuyers int
		hasFailed    bool
	}{
		"equal groups":                    {metrics: sales, buyers: []int{240, 240}},
		"a difference in one metric":      {metrics: sales, buyers: []int{240, 284}, hasFailed: true},
		"that difference among many":      {metrics: many, buyers: []int{240, 284}},
		"a difference in dollars":         {metrics: sales, buyers: []int{240, 240}, dollarBuyers: 200, hasFailed: true},
		"a difference beside the control": {metrics: sales, buyers: []int{248, 212, 284}, hasFailed: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			at := f.startWithBuyers(t, experiment.Definition{AA: true, FixedHorizon: true, Metrics: tt.metrics}, tt.buyers...)
			if tt.dollarBuyers > 0 {
				f.importPurchases(t, at, "USD", slices.Concat(units("a", tt.dollarBuyers), units("b", 50)))
			}
			d := f.stopExperiment(t).Definition
			expectAATest(t, f.readReport(t), tt.hasFailed)

			d.AA = false // The edit prepares the next run.
			_, err := f.ReviseExperiment(t.Context(), d, 0)
			testkit.NoError(t, err)
			expectAATest(t, f.readReport(t), tt.hasFailed)
		})
	}
}

func TestReport_aaTestAfterAWinnerKeepsTheWinner(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.startWithBuyers(t, experiment.Definition{}, 100, 400)
	d := f.stopExperiment(t).Definition
	d.AA = true
	_, err := f.ReviseExperiment(t.Context(), d, 0)
	testkit.NoError(t, err)
	if r := f.readReport(t); r.Winner != "b" {
		t.Errorf("the answer is %q", r.Answer)
	}
}

func TestReport_aaTestWhileItRuns(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	at := f.startWithBuyers(t, experiment.Definition{AA: true}, 100, 100)
	if r := f.readReport(t); !strings.HasPrefix(r.Answer, "The A/A test passes so far") || r.Gist().Outcome != content.OutcomeOpen {
		t.Errorf("the summary is %+v", r.Gist())
	}
	f.importPurchases(t, at, "EUR", units("b", 400))
	expectAATest(t, f.readReport(t), true)
}

func TestReport_aaTestAfterTheStop(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.startWithBuyers(t, experiment.Definition{AA: true}, 100, 100)
	f.stopExperiment(t)
	expectText(t, f.readReport(t), "The A/A test passed:")
}
