package oracle

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/simulation/world"
)

// exposureTolerance is how long before the exposure an event may occur and still count.
const exposureTolerance = time.Minute

// totals is the aggregate of a metric for one treatment and currency.
type totals struct {
	converted int64   // the number of units that converted
	sum       float64 // the sum of the metric's values over all units
}

// totalsKey identifies the treatment and the currency of an aggregate.
type totalsKey struct{ treatment, currency string }

// Report checks a report against a naive computation from the acknowledged data. Call it after Finish has checked the stored rows.
func (j *Judge) Report(r content.Report) {
	e := j.histories[r.Experiment].last
	assigned, exposed := map[string]int64{}, map[string]int64{}
	var subjects []subject
	excluded := int64(0)
	for _, u := range j.units {
		for _, a := range u.rows {
			switch {
			case a.run() != run{r.Experiment, e.Run.No}:
				continue
			case u.exclusionReason != "":
				excluded++
				continue
			}
			assigned[a.Treatment]++
			if a.ExposedAt == nil || e.Run.StoppedAt != nil && a.ExposedAt.After(*e.Run.StoppedAt) {
				continue
			}
			exposed[a.Treatment]++
			subjects = append(subjects, subject{u, a.Treatment, a.ExposedAt.Add(-exposureTolerance)})
		}
	}
	j.expectEqual(r, "run", int64(r.Run), int64(e.Run.No))
	j.expectEqual(r, "excluded units", r.LeftOut.Excluded, excluded)
	for _, t := range r.Treatments {
		j.expectEqual(r, "assigned units of "+t.Treatment, t.Assigned, assigned[t.Treatment])
		j.expectEqual(r, "exposed units of "+t.Treatment, t.Exposed, exposed[t.Treatment])
	}
	for _, m := range r.Metrics {
		j.checkMetric(r, m, computeTotals(subjects, m, e.Run.StoppedAt))
	}
}

// expectEqual counts one comparison, and adds a violation unless the report's number got equals the oracle's number want.
func (j *Judge) expectEqual(r content.Report, label string, got, want int64) {
	j.Checked[checkReport]++
	if got != want {
		j.addViolation(checkReport, nil, fmt.Sprintf("%s, run %d: %s: the report has %d, but the oracle computed %d", r.Experiment, r.Run, label, got, want))
	}
}

func (j *Judge) checkMetric(r content.Report, m content.Metric, want map[totalsKey]totals) {
	currencies := append([]content.InCurrency{{Currency: m.Currency, Results: m.Results}}, m.Others...)
	reported := map[totalsKey]bool{}
	for _, in := range currencies {
		for _, t := range in.Results {
			at := totalsKey{t.Treatment, in.Currency}
			reported[at] = true
			name := fmt.Sprintf("%s of %s %s", m.Metric, t.Treatment, in.Currency)
			j.expectEqual(r, name+", converted", t.Converted, want[at].converted)
			if m.Kind == "conversion" {
				continue
			}
			// Values are integer cents or ratings in steps of 0.5, so twice the sum is an integer and can be compared exactly.
			j.expectEqual(r, name+", twice the sum", int64(math.Round(2*t.Value.Value*float64(t.Units))), int64(math.Round(2*want[at].sum)))
		}
	}
	for at, f := range want {
		if !reported[at] && f != (totals{}) {
			j.addViolation(checkReport, nil, fmt.Sprintf("%s: %s of %s in %q is missing", r.Experiment, m.Metric, at.treatment, at.currency))
		}
	}
}

// subject is an exposed unit. A metric includes only its events at or after since.
type subject struct {
	*unit

	treatment string
	since     time.Time
}

// computeTotals aggregates a metric over the subjects' events until the run was stopped.
func computeTotals(subjects []subject, m content.Metric, stopped *time.Time) map[totalsKey]totals {
	out := map[totalsKey]totals{}
	for _, s := range subjects {
		sums, converted := s.sumEvents(m, stopped)
		for currency, yes := range converted {
			at := totalsKey{s.treatment, currency}
			f := out[at]
			f.sum += sums[currency]
			if yes {
				f.converted++
			}
			out[at] = f
		}
	}
	return out
}

// sumEvents returns the sum of a metric over one subject's events and whether the subject converted, both by currency. The currency
// is "" except for sales. stopped is the end of the run, or nil if the run continues.
func (s subject) sumEvents(m content.Metric, stopped *time.Time) (sums map[string]float64, converted map[string]bool) {
	sums, converted = map[string]float64{}, map[string]bool{}
	orders := map[string][]Happened{}
	for _, e := range s.events {
		switch {
		case e.Type != m.Event, stopped != nil && e.At.After(*stopped):
		case e.Type == world.Purchase:
			id := cmp.Or(e.Order, e.ID)
			orders[id] = append(orders[id], e)
		case !e.At.Before(s.since):
			converted[""] = true
			if e.Value != nil {
				sums[""] += *e.Value
			}
		}
	}
	for _, events := range orders {
		placed, value, buys := resolveOrder(events)
		if placed.Before(s.since) {
			continue
		}
		currency := ""
		if m.Kind == "sales" {
			currency = events[0].Currency
		}
		sums[currency] += value
		converted[currency] = converted[currency] || buys
	}
	return sums, converted
}

// resolveOrder returns an order's time and net value, and whether it still counts as a purchase after refunds. The
// events must be in order of arrival, and the first non-negative total sets the order's time. The simulation refunds
// only orders that it also reports.
func resolveOrder(events []Happened) (placed time.Time, value float64, buys bool) {
	if i := slices.IndexFunc(events, func(e Happened) bool { return *e.ItemsTotal >= 0 }); i >= 0 {
		placed = events[i].At
	}
	slices.SortFunc(events, func(a, b Happened) int { return a.At.Compare(b.At) })
	var last *Happened
	refunds := int64(0)
	for i, e := range events {
		if *e.ItemsTotal < 0 {
			refunds += *e.ItemsTotal
			value += float64(*e.ItemsTotal - *e.Discounts)
			continue
		}
		last = &events[i]
	}
	if last == nil { // a refund without an order
		return events[0].At, value, false
	}
	if *last.ItemsTotal == 0 { // cancelled, with its refunds
		value = 0
	}
	value += float64(*last.ItemsTotal - *last.Discounts)
	return placed, value, len(events) == 1 || *last.ItemsTotal+refunds > 0
}
