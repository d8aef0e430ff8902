package report_test

import (
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

func TestDateRange_selectsUnitsByTheirFirstExposure(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, withPlan(5000), func(s *story) {
		s.simulateWave(1000, 100, 225)
		s.advanceClock(day)
		from := s.now()
		s.simulateWave(300, 30, 60)
		s.advanceClock(day)
		to := s.now()
		s.recordPurchases(to, "a3-299") // The range excludes its end.
		s.recordPurchases(from, "a1-999")
		s.simulateWave(50, 50, 50)
		s.moveToState(experiment.StateStopped)
		read := func(from, to time.Time) report.Report {
			r, err := s.ReportWith(s.t.Context(), "button", report.Settings{DateRange: content.DateRange{From: from, To: to}, Days: 1, Baseline: "b"})
			testkit.NoError(s.t, err)
			for _, m := range [][]report.Metric{r.Metrics, r.Days[0].Metrics, r.AgainstBaseline.Metrics} {
				if c := m[0].Comparisons()[0]; c.Decided() || c.Likely.Defined || r.Find(m[0], *c) != content.Exploratory || r.Winner != "" || r.BeatControl != nil {
					s.t.Errorf("the range from %v to %v has a verdict: %s %+v", from, to, r.Answer, c)
				}
			}
			return r
		}
		expectDifference(s.t, read(time.Time{}, from), 0.0739103, 0.1758679)
		r := read(from, to)
		expectDifference(s.t, r, -0.0090278, 0.2085107)
		expectText(s.t, r, "No verdict: the results of a date range are exploratory", "excluded: 1 event after the date range",
			"first exposed at or after 2025-06-02 02:00:00 UTC and before 2025-06-03 03:00:00 UTC")
		if a := r.Treatments[0]; a.Assigned != 300 || a.Exposed != 300 || r.SRM.Mismatch {
			s.t.Errorf("the control's units are %+v, want 300", a)
		}
		expectText(s.t, read(s.now(), time.Time{}), "no unit was first exposed in the date range")
	})
}

func TestDateRange_doesNotRevealAFixedHorizonTest(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) { d.FixedHorizon = true })
	s.simulateWave(100, 10, 50)
	r, err := s.ReportWith(t.Context(), "button", report.Settings{DateRange: content.DateRange{To: s.now().Add(time.Second)}})
	if testkit.NoError(s.t, err); r.Metrics[0].Results[1].Comparison.Withheld != content.NotYet {
		t.Errorf("the comparison is %+v, want it withheld", r.Metrics[0].Results[1].Comparison)
	}
}

func TestDateRange_parses(t *testing.T) {
	t.Parallel()
	for query, want := range map[string]string{
		"from=2026-03-29&to=2026-03-30&tz=Europe/Berlin": "from=2026-03-28T23:00:00Z&to=2026-03-29T22:00:00Z",
		"from=2026-09-06&tz=America/Santiago":            "from=2026-09-06T04:00:00Z", // That day has no midnight.
		"to=2026-03-13T09:00:00%2B01:00":                 "to=2026-03-13T08:00:00Z",
		"from=2026-03-02&to=2026-03-02":                  "to",
		"from=03/02/2026":                                "from",
		"from=0001-01-01":                                "from",
		"from=2026-03-02&tz=Mars":                        "tz",
	} {
		q, _ := url.ParseQuery(query)
		s, err := content.ParseSettings(q)
		got, _ := url.QueryUnescape(s.Query().Encode())
		if err != nil {
			got = invalidField(err)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", query, diff)
		}
		if _, err := content.ParseHistoryQuery(q); err == nil {
			t.Errorf("the daily history accepts %s", query)
		}
	}
}

// An import that has only dates puts every exposure at midnight, so each window ends exactly with a day.
func TestWindow_isClosedAtItsEnd(t *testing.T) {
	t.Parallel()
	withWindows := func(d *experiment.Definition) {
		withFunnel(d)
		d.Metrics = append(d.Metrics, experiment.Metric{Key: "buyers", Kind: experiment.MetricConversion, Event: experiment.EventPurchase, Window: &experiment.Window{ToHours: 24}})
		d.Metrics[0].Window = d.Metrics[1].Window
	}
	runOnBothEngines(t, withWindows, func(s *story) {
		midnight := s.now().Truncate(day).Add(day)
		s.advanceClock(midnight.Sub(s.now()))
		s.enterFunnel(s.exposeNewUnits("a", 10), s.exposeNewUnits("b", 10))
		s.advanceClock(2 * day)
		end := midnight.Add(day)
		for to, want := range map[time.Time]int64{end.Add(-time.Microsecond): 0, end: 10} {
			r := testkit.Must(s.ReportWith(s.t.Context(), "button", report.Settings{DateRange: content.DateRange{To: to}, Days: 1}))(s.t)
			for _, m := range r.Metrics {
				if got := m.Results[0]; got.Units != want || got.Converted != want/2 {
					s.t.Errorf("until %v, %s has %d of %d units, want half of %d", to, m.Metric, got.Converted, got.Units, want)
				}
			}
		}
		for _, m := range testkit.Must(s.History(s.t.Context(), "button", content.HistoryQuery{}))(s.t).Metrics {
			i := slices.IndexFunc(m.Days, func(d content.MetricDay) bool { return d.Date == midnight.Format(time.DateOnly) })
			if i < 0 || m.Days[i].Results[0].Units != 10 || m.Days[i].Results[0].Value.Value != 0.5 {
				s.t.Errorf("the history of %s is %+v, want half of 10 units on the day of the exposure", m.Metric, m.Days)
			}
		}
	})
}
