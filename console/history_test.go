package console_test

import (
	"math"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

// sampleHistory returns three weeks of results with a narrowing confidence interval. A sample ratio mismatch begins on 12 May.
func sampleHistory() content.History {
	h := content.History{Experiment: "button", Run: 1, StartedAt: began, TimeZone: "UTC", EveryDays: 1, Alpha: 0.05, SplitBroke: "2026-05-12"}
	m := content.MetricHistory{Metric: "buyers", Kind: experiment.MetricConversion}
	for i := range 21 {
		date := began.AddDate(0, 0, i).Format(time.DateOnly)
		units := []content.HistoryUnits{{Treatment: "blue", New: int64(400 + 70*(i%7))}, {Treatment: "green", New: int64(390 + 73*(i%7))}}
		if i > 6 {
			units[1].New -= 150
		}
		h.Days = append(h.Days, content.HistoryDay{Date: date, Mismatch: i > 7, Treatments: units})
		results := []content.HistoryResult{{Treatment: "blue"}, {Treatment: "green", Difference: &figure.Effect{}, Lift: &figure.Effect{}}}
		if half := 1 / math.Sqrt(float64(i)+0.3); i > 0 {
			e := newEffect(0.3+0.15*math.Sin(float64(i))/float64(i), 0.3+0.15*math.Sin(float64(i))/float64(i)-half, 0.3+0.15*math.Sin(float64(i))/float64(i)+half)
			results[1].Difference, results[1].Lift = &e, &e
		}
		m.Days = append(m.Days, content.MetricDay{Date: date, Results: results})
	}
	h.Metrics = []content.MetricHistory{m}
	return h
}

func TestHistory(t *testing.T) {
	t.Parallel()
	b := newBrowser(t, newService(t))
	for path, want := range map[string]string{
		"/console/experiments/button/history":                      `<h2>Daily history</h2>`,
		"/console/experiments/button/history?part=1&metric=buyers": "above 0 since 16 May 2026",
		"/console/experiments/button/history?metric=none":          "There is no &#34;none&#34;.",
	} {
		w := b.get(path)
		if body := w.Body.String(); w.Code != http.StatusOK || !strings.Contains(body, want) || strings.Contains(body, "<html") == strings.Contains(path, "part=") {
			t.Errorf("%s: %d, want %q in\n%s", path, w.Code, want, body)
		}
	}
}

func TestExperiment_restoresAnEarlierVersion(t *testing.T) {
	t.Parallel()
	const page = "/console/experiments/trial?tab=setup"
	s := newShop(t)
	s.createDraft(t, "trial", "", func(d *experiment.Definition) { d.Description, d.Eligible = "first", "vip" })
	e, err := s.store.Experiment(t.Context(), "trial")
	testkit.NoError(t, err)
	e.Description, e.Eligible = "second", ""
	_, err = s.store.ReviseExperiment(t.Context(), e.Definition, 0)
	testkit.NoError(t, err)
	form := s.findURL(t, page, `href="([^"]*)">Restore version 1<`)
	checkSaved(t, s.resubmitForm(form, s.get(form), url.Values{"do": {"save"}}))
	if e := s.applySteps(t, "trial", client.Start, client.Stop); e.Description != "first" || e.Eligible != "vip" {
		t.Errorf("the restored definition is %+v", e.Definition)
	}
	checkOmits(t, s.readPageText(page), "Restore version 3", "Restore version 4")
}
