package main

import (
	"context"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

func (s *shop) Series(_ context.Context, q content.SeriesQuery) (content.Series, error) {
	if s.lastSeriesQuery = q; q.TimeZone == "Mars" {
		return content.Series{}, &experiment.InvalidError{Field: "tz", Reason: "there is no such time zone"}
	}
	return content.Series{By: q.By, Experiment: q.Experiment, Event: q.Event, Points: []content.SeriesPoint{
		{Date: "2026-02-02", Treatment: "blue", Sessions: 12, Units: 10, Orders: 2, Buyers: 1, Money: []content.SeriesMoney{
			{Currency: "EUR", Orders: 1, ItemsTotal: 123_450, Discounts: 50, Sales: 123_400}, {Currency: "JPY", Orders: 1, ItemsTotal: 500, Sales: 500},
		}},
		{Date: "2026-02-09", Treatment: "blue", Money: []content.SeriesMoney{{Currency: "EUR"}, {Currency: "JPY"}}},
	}}, nil
}

func TestSeries(t *testing.T) {
	t.Parallel()
	var s shop
	out, err := runAt(t, &s, "", "series", "--by", "week", "--tz", "Europe/Berlin", "--experiment", "gate", "--tolerance", "0s")
	if err != nil {
		t.Fatal(err)
	}
	want := `
        DATE  TREATMENT  SESSIONS  UNITS  BUYERS  CURRENCY  ORDERS  ITEMS TOTAL  DISCOUNTS     SALES
  2026-02-02       blue        12     10       1       EUR       1     1,234.50       0.50  1,234.00
  2026-02-02       blue                                JPY       1          500          0       500
  2026-02-09       blue         0      0       0       EUR       0         0.00       0.00      0.00
  2026-02-09       blue                                JPY       0            0          0         0
`
	if diff := cmp.Diff(want, "\n"+out); diff != "" {
		t.Errorf("output (-want +got):\n%s", diff)
	}
	if s.lastSeriesQuery.TimeZone != "Europe/Berlin" || s.lastSeriesQuery.Settings.Tolerance == nil || *s.lastSeriesQuery.Settings.Tolerance != 0 {
		t.Errorf("asked for %+v", s.lastSeriesQuery)
	}
	out, err = runAt(t, &s, "", "series", "--csv")
	if err != nil || !strings.HasPrefix(out, "date,sessions,units,buyers,currency,orders,items_total,discounts,sales\n2026-02-02,12,10,1,EUR,1,123450,50,123400\n") {
		t.Errorf("CSV = %s, %v", out, err)
	}
	if s.lastSeriesQuery.Settings.Tolerance != nil {
		t.Errorf("the command queried %+v, although it names no experiment", s.lastSeriesQuery)
	}
	for want, args := range map[string][]string{"applies only to the units of an experiment": {"--tolerance", "1m"}, "no such time zone": {"--tz", "Mars"}} {
		if _, err := runAt(t, &s, "", append([]string{"series"}, args...)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v = %v, want %q", args, err, want)
		}
	}
}
