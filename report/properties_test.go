package report_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
)

func parseConditions(t *testing.T, text string) (where *experiment.Conditions) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &where); err != nil {
		t.Fatal(err)
	}
	return where
}

// storeProperties exposes one unit for each JSON object, and gives the unit a visit and a purchase with these properties. It uses
// SQL, which keeps the trailing zeros of numbers.
func (f fixture) storeProperties(t *testing.T, objects ...string) {
	t.Helper()
	at := time.Now().Add(-time.Hour)
	for i, object := range objects {
		id := fmt.Sprint("u", i)
		f.importExposures(t, "blue", at, id)
		_, err := f.pool.Exec(t.Context(), `
INSERT INTO event (id, unit_key, occurred_at, received_at, type, items_total, currency, properties)
VALUES (gen_random_uuid(), $1, $2, $2, 'visit', NULL, NULL, $3), (gen_random_uuid(), $1, $2, $2, 'purchase', 100, 'EUR', $3)`,
			[16]byte(unit(id).Key()), at, object)
		if err != nil {
			t.Fatal(err)
		}
	}
}

// Filters and breakdowns treat two values as equal if they print the same, in both engines.
func TestReport_propertyEquality(t *testing.T) {
	t.Parallel()
	groups := []struct {
		printed         string
		stored, filters []string
	}{
		{"10100", []string{`10100`, `"10100"`, `10100.00`}, []string{`10100`, `"10100"`}},
		{"true", []string{`true`, `"true"`}, []string{`true`, `"true"`}},
		{"1", []string{`1`, `1.0`, `"1"`, `1.00`}, []string{`1.0`}},
		{"2.1", []string{`2.1`, `2.10`, `"2.1"`}, []string{`2.1`, `"2.1"`}},
		{"2.10", []string{`"2.10"`}, []string{`"2.10"`}},
		{"1.0", []string{`"1.0"`}, []string{`"1.0"`}},
		{"0", []string{`0.0`, `"0"`}, []string{`-0.0`}},
		{"1000000000000000000000", []string{`1e21`, `"1000000000000000000000"`}, []string{`1e21`}},
		{"TRUE", []string{`"TRUE"`}, nil},
		{"010100", []string{`"010100"`}, nil},
	}
	var objects []string
	var metrics []experiment.Metric
	wantSegments, wantCounts := map[string]int64{}, map[string]int64{}
	for _, g := range groups {
		wantSegments[g.printed] = int64(len(g.stored))
		for _, value := range g.stored {
			objects = append(objects, `{"other": 1.50, "v": `+value+`}`)
		}
		for _, value := range g.filters {
			m := experiment.Metric{Key: fmt.Sprint("m", len(metrics)), Kind: experiment.MetricConversion, Where: parseConditions(t, `{"v": `+value+`}`)}
			m.Event = []string{"visit", "purchase"}[len(metrics)%2]
			metrics, wantCounts[m.Key] = append(metrics, m), int64(len(g.stored))
		}
	}
	f := newSlowFixture(t)
	f.createDraft(t, metrics, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	f.storeProperties(t, objects...)
	for _, f := range []fixture{f, f.withEngine(t)} {
		r, err := f.ReportWith(t.Context(), "button", report.Settings{By: "v", Afresh: true})
		if err != nil {
			t.Fatal(err)
		}
		segments, counts := map[string]int64{}, map[string]int64{}
		for _, s := range r.Segments {
			segments[s.Segment] = s.Treatments[0].Exposed
		}
		for _, m := range r.Metrics {
			counts[m.Metric] = int64(m.Results[0].Value.Value*float64(len(objects)) + 0.5)
		}
		if diff := cmp.Diff(wantSegments, segments); diff != "" {
			t.Errorf("units by segment in %s (-want +got):\n%s", r.Engine, diff)
		}
		if diff := cmp.Diff(wantCounts, counts); diff != "" {
			t.Errorf("units by filter in %s (-want +got):\n%s", r.Engine, diff)
		}
	}
}

// Earlier releases guessed the types of imported properties, so importing the same file again now gives other values.
func TestReimport_recognizesGuessedTypes(t *testing.T) {
	t.Parallel()
	const (
		stored = `{"gift": true, "item": "42", "rate": 2.0, "tiny": 0.12345678901234568, "version": 2.1, "zip": 10115}`
		same   = `{"gift": "TRUE", "item": "42", "rate": "2.00", "tiny": "0.12345678901234567891", "version": "2.10", "zip": "10115"}`
	)
	for _, c := range []struct {
		before, after string
		isComplete    bool
	}{{stored, same, true}, {stored, strings.Replace(same, "2.10", "2.20", 1), false}, {`null`, `{"zip": "10115"}`, false}} {
		s := newStory(t, nil)
		s.advanceClock(time.Since(s.now()) - time.Hour) // The database's clock dates the removal.
		s.importPastRun(dayOf2025(time.February, 10))
		e := purchase("a99", dayOf2025(time.February, 12), 100, "EUR")
		testkit.NoError(s.t, json.Unmarshal([]byte(c.before), &e.Properties))
		events := []experiment.Event{e}
		s.importEvents(t, events...)
		s.moveToState(experiment.StateStopped)
		file := s.archiveBefore("2025-03")[0]
		s.advanceClock(day)
		testkit.NoError(s.t, json.Unmarshal([]byte(c.after), &events[0].Properties))
		_, err := s.ImportEvents(t.Context(), events)
		testkit.NoError(s.t, err)
		s.restore(file[:70])
		s.expectSource(!c.isComplete)
		var isOriginal bool
		testkit.NoError(s.t, s.pool.QueryRow(t.Context(), `SELECT properties = $2::jsonb FROM event WHERE id = $1`, [16]byte(events[0].ID), stored).Scan(&isOriginal))
		if isOriginal != c.isComplete {
			t.Errorf("after the import of %s, the event has its original properties: %v, want %v", c.after, isOriginal, c.isComplete)
		}
	}
}

func TestReport_warnsOfAFilterThatMatchesNothing(t *testing.T) {
	t.Parallel()
	const version = `The property version is never "2.1"; its values are "2.10", "3.0".`
	cases := []struct {
		metric      experiment.Metric
		where, want string
	}{
		{experiment.Metric{Kind: experiment.MetricCount, Event: "visit"}, `{"version": 2.1}`, "The exposed units have 3 visit events, and none matches. " + version},
		{experiment.Metric{Kind: experiment.MetricSales, Event: "purchase"}, `{"version": 2.1, "device": "mobile"}`, "3 purchase events, and none matches. " + version},
		{experiment.Metric{Kind: experiment.MetricQuantile, Event: "visit", Quantile: 0.5}, `{"version": 2.1}`, version},
		{experiment.Metric{Kind: experiment.MetricFunnel, Event: "purchase", Steps: &experiment.Steps{"visit"}}, `{"version": 2.1}`, version},
		{experiment.Metric{Kind: experiment.MetricCount, Event: "purchase", Per: "visit"}, `{"version": 2.1}`, version},
		{experiment.Metric{Kind: experiment.MetricCount, Event: "visit"}, `{"versions": "2.10"}`, `The property versions is unknown; these events have "version", "device".`},
		{experiment.Metric{Kind: experiment.MetricCount, Event: "visit"}, `{"tier": "gold"}`, "tier is an attribute from a feed, and a filter reads only event properties; break the report down by tier instead."},
		{experiment.Metric{Kind: experiment.MetricCount, Event: "visit"}, `{"version": "3.0", "device": "mobile"}`, "Each value occurs, but no event has all of the values."},
		{experiment.Metric{Kind: experiment.MetricCount, Event: "visit"}, `{"version": "2.10"}`, ""},
		{experiment.Metric{Kind: experiment.MetricDiscounts, Event: "purchase"}, `{"version": "2.10"}`, ""}, // The result is 0 although events match.
		{experiment.Metric{Kind: experiment.MetricCount, Event: "rounds"}, `{"version": 2.1}`, ""},          // No exposed unit has such an event.
	}
	var metrics []experiment.Metric
	for i, c := range cases {
		c.metric.Key, c.metric.Where = fmt.Sprint("m", i), parseConditions(t, c.where)
		metrics = append(metrics, c.metric)
	}
	f := newSlowFixture(t)
	f.createDraft(t, metrics, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	f.storeProperties(t, `{"version": "2.10", "device": "mobile"}`, `{"version": "3.0", "device": "desktop"}`, `null`)
	f.importEvents(t, newRoundsEvent("unexposed", time.Now(), 1))
	if _, err := f.pool.Exec(t.Context(), `INSERT INTO attribute_name VALUES ('tier')`); err != nil {
		t.Fatal(err)
	}
	for _, f := range []fixture{f, f.withEngine(t)} {
		r, err := f.ReportWith(t.Context(), "button", report.Settings{Afresh: true})
		if err != nil {
			t.Fatal(err)
		}
		for i, c := range cases {
			var got string
			for _, warning := range r.Warnings {
				if strings.HasPrefix(warning, fmt.Sprintf("The filter of m%d matches no event. ", i)) {
					got = warning
				}
			}
			if !strings.HasSuffix(got, c.want) || c.want == "" && got != "" {
				t.Errorf("in %s, the %s filter %s has the warning %q, want %q", r.Engine, c.metric.Kind, c.where, got, c.want)
			}
		}
	}
}

func TestRemoval_keepsTheWarningOfAFilter(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) { d.Metrics[0].Where = parseConditions(t, `{"device": "mobile"}`) })
	s.importPastRun(dayOf2025(time.February, 10))
	s.moveToState(experiment.StateStopped)
	s.archiveBefore("2025-03")
	const want = "The property device is unknown; these events have no properties."
	if got := strings.Join(s.expectSource(true).Warnings, "\n"); !strings.Contains(got, want) {
		t.Errorf("the final result has the warnings %q, want %q", got, want)
	}
}
