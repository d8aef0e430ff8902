package report_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

// Each order has up to six versions with random buyers, and the stop lies among the versions. The versions arrive in a random sequence.
func TestOrders_doNotDependOnTheSequenceOfFiles(t *testing.T) {
	t.Parallel()
	withSales := func(d *experiment.Definition) {
		d.Treatments = append(d.Treatments, experiment.Treatment{Key: "c", Weight: 1})
		d.Metrics = []experiment.Metric{{Key: "sales", Kind: experiment.MetricSales, Event: "purchase"}}
	}
	runOnBothEngines(t, withSales, func(s *story) {
		const orders = 300
		buyers := [][]string{s.exposeNewUnits("a", orders), s.exposeNewUnits("b", orders), s.exposeNewUnits("c", orders)}
		s.advanceClock(10 * day)
		s.moveToState(experiment.StateStopped)
		stop, random := s.now(), rand.New(rand.NewPCG(1, 2))
		s.advanceClock(10 * day)
		var files [6][]experiment.Event
		var want [3]float64
		for no := range orders {
			sequence := random.Perm(2 + random.IntN(len(files)-1))
			atStop := random.IntN(len(sequence))
			for version, file := range sequence {
				treatment, total := random.IntN(len(buyers)), random.Int64N(10)*random.Int64N(10_000)
				e := newOrder(buyers[treatment][no], fmt.Sprint("order", no), stop.Add(-7*day), total)
				files[file] = append(files[file], changedAt(e, stop.Add(time.Duration(version-atStop)*day-time.Hour)))
				if version == atStop {
					want[treatment] += float64(total)
				}
			}
		}
		for _, file := range files {
			s.importEvents(s.t, file...)
			s.advanceClock(time.Hour)
		}
		for i, result := range s.readCurrentReport().Metrics[0].Results {
			if got := result.Value.Value * float64(result.Units); math.Abs(got-want[i]) > 0.01 {
				s.t.Errorf("the sales of %s are %.0f, want %.0f", result.Treatment, got, want[i])
			}
		}
	})
}

// The table of orders has random corrections of totals and buyers. The log of the original purchases arrives before or after the table.
func TestOrders_keepTheTablesCorrectionsWhenAnOlderLogArrives(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, func(d *experiment.Definition) { d.Metrics = salesMetrics() }, func(s *story) {
		const orders = 100
		buyers, random := [][]string{s.exposeNewUnits("a", orders), s.exposeNewUnits("b", orders)}, rand.New(rand.NewPCG(3, 4))
		placed := s.now().Add(time.Hour)
		s.advanceClock(10 * day)
		var logs [2][]experiment.Event
		var table []experiment.Event
		var want [2]float64
		for no := range orders {
			id, when, treatment, total := fmt.Sprint("order", no), random.IntN(2), random.IntN(2), []int64{0, 20, 100, 150}[random.IntN(4)]
			logs[when] = append(logs[when], newOrder(buyers[0][no], id, placed, 100))
			table = append(table, changedAt(newOrder(buyers[treatment][no], id, placed, total), placed.Add(3*day)))
			want[treatment] += float64(total)
		}
		var notes string
		for _, file := range [][]experiment.Event{logs[0], table, logs[1]} {
			notes = s.loadRows(file...)
			s.advanceClock(time.Hour)
		}
		for i, result := range s.readCurrentReport().Metrics[0].Results {
			if got := result.Value.Value * float64(result.Units); math.Abs(got-want[i]) > 0.01 {
				s.t.Errorf("the sales of %s are %.0f, want %.0f", result.Treatment, got, want[i])
			}
		}
		if !strings.Contains(notes, "the row was skipped") {
			s.t.Errorf("the notes on the late log are %q", notes)
		}
	})
}

func TestOrders_warnOfAFirstVersionFromAfterTheCutoff(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, func(d *experiment.Definition) { d.Metrics = salesMetrics() }, func(s *story) {
		buyer, placed := s.exposeNewUnits("a", 1)[0], s.now().Add(time.Hour)
		s.advanceClock(10 * day)
		expect := func(end time.Duration, want ...string) {
			s.t.Helper()
			s.advanceClock(time.Hour)
			r := testkit.Must(s.ReportWith(s.t.Context(), "button", report.Settings{DateRange: content.DateRange{To: placed.Add(end)}}))(s.t)
			if !slices.Equal(r.OrderProblems, want) {
				s.t.Errorf("the problems until %v after the placing are %q, want %q", end, r.OrderProblems, want)
			}
		}
		s.loadRows(changedAt(newOrder(buyer, "A", placed, 20), placed.Add(3*day)))
		expect(day, "late_states")
		expect(4 * day)
		s.loadRows(changedAt(newOrder(buyer, "A", placed, 100), placed))
		expect(day)
	})
}

func TestSeries_warnsOfSplitOrdersBesideARemovedMonth(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	buyer := s.exposeNewUnits("a", 1)[0]
	s.importEvents(t, newOrder(buyer, "A", s.now(), 100))
	s.moveToState(experiment.StateStopped)
	s.advanceClock(35 * day)
	s.importEvents(t, newOrder(buyer, "A", s.now(), 80))
	s.moveEventsOut()
	series := testkit.Must(s.Series(t.Context(), content.SeriesQuery{From: "2025-06-01", To: "2025-08-01"}))(t)
	if text := strings.Join(series.Problems, "\n"); !strings.Contains(text, "is incomplete") || !strings.Contains(text, "may count as new orders") {
		t.Errorf("the problems are %q", text)
	}
}

// Each buyer is exposed at 13:00 and orders for 50 at 14:07. A second file repeats the order with an earlier time, after the stop.
func TestOrders_keepTheTimeOfPlacingOfTheirFirstFile(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, func(d *experiment.Definition) { d.Metrics = salesMetrics() }, func(s *story) {
		date := s.now().Truncate(day).Add(day)
		s.advanceClock(date.Add(13 * time.Hour).Sub(s.now()))
		buyers, placed := s.exposeNewUnits("a", 4), date.Add(14*time.Hour+7*time.Minute)
		s.advanceClock(2 * day)
		var first, second []experiment.Event
		for i, row := range []struct {
			at    time.Time
			total int64
		}{{date, 50}, {placed.Add(-2 * time.Hour), 50}, {date, 30}, {date, 0}} {
			first, second = append(first, newOrder(buyers[i], buyers[i], placed, 50)), append(second, newOrder(buyers[i], buyers[i], row.at, row.total))
		}
		s.loadRows(first...)
		s.advanceClock(time.Hour)
		s.moveToState(experiment.StateStopped)
		for range 2 {
			s.advanceClock(time.Hour)
			s.loadRows(slices.Clone(second)...)
			s.advanceClock(time.Hour)
			for days, want := range []float64{200, 130} {
				afterStop := time.Duration(days) * day
				r := testkit.Must(s.ReportWith(s.t.Context(), "button", report.Settings{AfterStop: afterStop}))(s.t).Metrics[0].Results[0]
				if got := r.Value.Value * float64(r.Units); math.Abs(got-want) > 0.01 {
					s.t.Errorf("the sales until %v after the stop are %.0f, want %.0f", afterStop, got, want)
				}
			}
		}
	})
}

// The file's versions have only dates, and the application has sent each order at a later time of that day.
func TestOrders_keepTheirTimeOfDayAgainstVersionsWithOnlyDates(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, func(d *experiment.Definition) { d.Metrics = salesMetrics() }, func(s *story) {
		date := s.now().Truncate(day).Add(day)
		s.advanceClock(date.Add(13 * time.Hour).Sub(s.now()))
		buyers, placed := s.exposeNewUnits("a", 4), date.Add(14*time.Hour+7*time.Minute)
		s.advanceClock(placed.Sub(s.now()))
		var sent []experiment.Event
		for _, buyer := range buyers {
			sent = append(sent, newOrder(buyer, buyer, placed, 50))
		}
		s.importEvents(s.t, sent...)
		version := func(buyer int, total int64, days int) experiment.Event {
			return changedAt(newOrder(buyers[buyer], buyers[buyer], date, total), date.AddDate(0, 0, days))
		}
		for range 2 {
			s.advanceClock(3 * day)
			s.loadRows(version(0, 50, 0), version(1, 30, 0), version(2, 7, 1), version(3, 50, 0), version(3, 200, 2))
			r := s.readCurrentReport().Metrics[0].Results[0]
			if got := r.Value.Value * float64(r.Units); math.Abs(got-287) > 0.01 {
				s.t.Errorf("the sales are %.0f, want 287", got)
			}
		}
	})
}

// The application retries the purchase hours after the table has corrected the order. The event has no creation stamp.
func TestOrders_delayedPurchaseDoesNotUndoAVersion(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, func(d *experiment.Definition) { d.Metrics = salesMetrics() }, func(s *story) {
		buyer, placed := s.exposeNewUnits("a", 1)[0], s.now().Add(time.Minute)
		s.advanceClock(2 * time.Hour)
		s.loadRows(changedAt(newOrder(buyer, "7", placed, 100), placed), changedAt(newOrder(buyer, "7", placed, 40), placed.Add(time.Hour)))
		s.advanceClock(2 * time.Hour)
		s.importEvents(s.t, newOrder(buyer, "7", placed.Add(20*time.Millisecond), 100))
		if got := s.readCurrentReport().Metrics[0].Results[0].Value.Value; got != 40 {
			s.t.Errorf("the sales are %v, want 40", got)
		}
	})
}
