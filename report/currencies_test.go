package report_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
)

func salesMetrics() []experiment.Metric {
	return []experiment.Metric{{Key: "sales", Kind: experiment.MetricSales, Event: "purchase"}}
}

func TestReport_plannedVerdictKeepsItsCurrency(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	d := f.createDraft(t, salesMetrics(), map[string]int{"a": 1, "b": 1}, "a", "b")
	d.PlannedUnits, d.FollowUpHours = 1600, new(0.0)
	testkit.Must(f.ReviseExperiment(t.Context(), d, 0))(t)
	f.startExperiment(t)
	for _, wave := range []struct {
		currency string
		units    int
		buyers   map[string]int
	}{{"EUR", 200, map[string]int{"a": 20, "b": 120}}, {"USD", 200, map[string]int{"a": 150, "b": 150}}, {"USD", 400, map[string]int{"a": 300, "b": 300}}} {
		at := time.Now()
		var events []experiment.Event
		for treatment, buyers := range wave.buyers {
			ids := units(fmt.Sprint(treatment, at.UnixNano(), "-"), wave.units)
			f.importExposures(t, treatment, at, ids...)
			for i, id := range ids[:buyers] {
				events = append(events, purchase(id, at, int64(1000+i%5), wave.currency))
			}
		}
		f.importEvents(t, events...)
		r := testkit.Must(f.ReportWith(t.Context(), "button", report.Settings{Afresh: true}))(t)
		if !strings.HasPrefix(r.Answer, "b beats a") || r.Metrics[0].Currency != "EUR" {
			t.Errorf("after %d more units that pay in %s, the answer in %s is %q", 2*wave.units, wave.currency, r.Metrics[0].Currency, r.Answer)
		}
	}
}

// The treatment doubles every purchase. A few buyers of the second country pay in the currency of the first.
func TestReport_heterogeneityOmitsSegmentsInOtherCurrencies(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, salesMetrics(), map[string]int{"a": 1, "b": 1}, "a", "b")
	f.startExperiment(t)
	at := time.Now()
	var events []experiment.Event
	for factor, treatment := range []string{"a", "b"} {
		for country, users := range map[string]int{"DE": 500, "US": 400} {
			ids := units(treatment+country, users)
			f.importExposures(t, treatment, at, ids...)
			for i, id := range ids {
				e := purchase(id, at, int64((factor+1)*(1000+100*(i%5))), "EUR")
				if country == "US" && i%12 > 0 {
					e.Currency = "USD"
				}
				events = append(events, withTier(e, country))
			}
		}
	}
	f.importEvents(t, events...)
	r := testkit.Must(f.ReportWith(t.Context(), "button", report.Settings{By: "tier"}))(t)
	if test := r.Differing[0]; test.P.Defined || !strings.Contains(test.Untestable, "EUR") {
		t.Errorf("the test for heterogeneity is %+v, want a note about the currency", test)
	}
	if first, second := r.Segments[0].Metrics[0].Currency, r.Segments[1].Metrics[0].Currency; first != "EUR" || second != "USD" {
		t.Errorf("the segments show %s and %s, want EUR and USD", first, second)
	}
}
