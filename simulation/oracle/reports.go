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
	converted bounds // the number of units that converted
	sum       bounds // the sum of the metric's values over all units
}

func exactTotals(hasConverted bool, sum float64) totals {
	t := totals{sum: bounds{sum, sum}}
	if hasConverted {
		t.converted = bounds{1, 1}
	}
	return t
}

// bounds are the lowest and the highest correct value of a figure. They differ only if the stop of a run has overlapped the changes of an order.
type bounds struct{ low, high float64 }

func (b bounds) plus(other bounds) bounds { return bounds{b.low + other.low, b.high + other.high} }
func (b bounds) or(other bounds) bounds {
	return bounds{min(b.low, other.low), max(b.high, other.high)}
}
func (b bounds) nearest(x float64) float64 { return min(max(x, b.low), b.high) }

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
			j.expectEqual(r, name+", converted", t.Converted, int64(want[at].converted.nearest(float64(t.Converted))))
			if m.Kind == "conversion" {
				continue
			}
			// Values are integer cents or ratings in steps of 0.5, so twice the sum is an integer and can be compared exactly.
			sum := t.Value.Value * float64(t.Units)
			j.expectEqual(r, name+", twice the sum", int64(math.Round(2*sum)), int64(math.Round(2*want[at].sum.nearest(sum))))
		}
	}
	for at, f := range want {
		if !reported[at] && (f.converted.low > 0 || f.sum.nearest(0) != 0) {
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
		for currency, own := range s.sumEvents(m, stopped) {
			at := totalsKey{s.treatment, currency}
			out[at] = totals{out[at].converted.plus(own.converted), out[at].sum.plus(own.sum)}
		}
	}
	return out
}

// sumEvents returns the totals of one subject by currency. The currency is "" except for sales. stopped is the end of the run, or nil if the
// run continues.
func (s subject) sumEvents(m content.Metric, stopped *time.Time) map[string]totals {
	out := map[string]totals{}
	add := func(currency string, t totals) {
		old := out[currency]
		out[currency] = totals{bounds{max(old.converted.low, t.converted.low), max(old.converted.high, t.converted.high)}, old.sum.plus(t.sum)}
	}
	orders := map[string][]Happened{}
	for _, e := range s.events {
		switch {
		case e.Type != m.Event, stopped != nil && e.At.After(*stopped):
		case e.Type == world.Purchase:
			id := cmp.Or(e.Order, e.ID)
			orders[id] = append(orders[id], e)
		case !e.At.Before(s.since):
			add("", exactTotals(true, *cmp.Or(e.Value, new(0.0))))
		}
	}
	for _, events := range orders {
		currency := ""
		if m.Kind == "sales" {
			currency = events[0].Currency
		}
		add(currency, s.sumOrder(nil, events, stopped))
	}
	return out
}

// sumOrder returns the totals of an order that consists of the events counted and undecided. The events of a simulated order repeat
// each other's timestamps, so a change takes effect when it is sent. An event that was accepted after the stop may have been sent before or after
// the stop, and the bounds cover both cases.
func (s subject) sumOrder(counted, undecided []Happened, stopped *time.Time) totals {
	if len(undecided) == 0 {
		if placed, value, buys := resolveOrder(slices.Clone(counted)); !placed.Before(s.since) {
			return exactTotals(buys, value)
		}
		return totals{}
	}
	next, rest := undecided[0], undecided[1:]
	with := s.sumOrder(append(slices.Clone(counted), next), rest, stopped)
	isFirstTotal := *next.ItemsTotal >= 0 && !slices.ContainsFunc(counted, func(e Happened) bool { return *e.ItemsTotal >= 0 })
	if stopped == nil || !next.AcceptedAt.After(*stopped) || isFirstTotal || len(counted)+len(rest) == 0 {
		return with
	}
	without := s.sumOrder(counted, rest, stopped)
	return totals{with.converted.or(without.converted), with.sum.or(without.sum)}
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
