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

// tolerance is by how much an event may be earlier than the exposure and still count.
const tolerance = time.Minute

// figures are what a metric comes to for one treatment, in one currency.
type figures struct {
	converted int64
	sum       float64
}

// place is where figures belong.
type place struct{ treatment, currency string }

// Report holds a report against plain loops over what the service has acknowledged. It is for
// the time after Finish.
func (j *Judge) Report(r content.Report) {
	e := j.stories[r.Experiment].last
	assigned, exposed := map[string]int64{}, map[string]int64{}
	var subjects []subject
	excluded := int64(0)
	for _, u := range j.units {
		for _, a := range u.rows {
			switch {
			case a.run() != run{r.Experiment, e.Run.No}:
				continue
			case u.absent != "":
				excluded++
				continue
			}
			assigned[a.Treatment]++
			if a.ExposedAt == nil || e.Run.StoppedAt != nil && a.ExposedAt.After(*e.Run.StoppedAt) {
				continue
			}
			exposed[a.Treatment]++
			subjects = append(subjects, subject{u, a.Treatment, a.ExposedAt.Add(-tolerance)})
		}
	}
	j.same(r, "run", int64(r.Run), int64(e.Run.No))
	j.same(r, "units taken out", r.LeftOut.Excluded, excluded)
	for _, t := range r.Treatments {
		j.same(r, "assigned units of "+t.Treatment, t.Assigned, assigned[t.Treatment])
		j.same(r, "exposed units of "+t.Treatment, t.Exposed, exposed[t.Treatment])
	}
	for _, m := range r.Metrics {
		j.metric(r, m, measure(subjects, m, e.Run.StoppedAt))
	}
}

func (j *Judge) same(r content.Report, what string, got, want int64) {
	j.Checked[checkReport]++
	if got != want {
		j.complain(checkReport, nil, fmt.Sprintf("%s, run %d: %s: the report has %d, the loops %d", r.Experiment, r.Run, what, got, want))
	}
}

func (j *Judge) metric(r content.Report, m content.Metric, want map[place]figures) {
	all := append([]content.InCurrency{{Currency: m.Currency, Results: m.Results}}, m.Others...)
	reported := map[place]bool{}
	for _, in := range all {
		for _, t := range in.Results {
			at := place{t.Treatment, in.Currency}
			reported[at] = true
			name := fmt.Sprintf("%s of %s %s", m.Metric, t.Treatment, in.Currency)
			j.same(r, name+", converted", t.Converted, want[at].converted)
			if m.Kind == "conversion" {
				continue
			}
			// Sums are of cents and of half stars: twice them is whole.
			j.same(r, name+", twice the sum", int64(math.Round(2*t.Value.Value*float64(t.Units))), int64(math.Round(2*want[at].sum)))
		}
	}
	for at, f := range want {
		if !reported[at] && f != (figures{}) {
			j.complain(checkReport, nil, fmt.Sprintf("%s: %s of %s in %q is missing", r.Experiment, m.Metric, at.treatment, at.currency))
		}
	}
}

// subject is a unit that was exposed; its events count from a time on.
type subject struct {
	*unit

	treatment string
	since     time.Time
}

// measure adds up what subjects did until the run was stopped.
func measure(subjects []subject, m content.Metric, stopped *time.Time) map[place]figures {
	out := map[place]figures{}
	for _, s := range subjects {
		sums, converted := s.did(m, stopped)
		for currency, yes := range converted {
			at := place{s.treatment, currency}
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

// did adds up what one subject did, by currency.
func (s subject) did(m content.Metric, stopped *time.Time) (sums map[string]float64, converted map[string]bool) {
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
		placed, value, buys := order(events)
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

// order returns when an order was placed, what it comes to and whether anything was bought in
// the end. The world refunds only what it reports. Events are in the order of their arrival, and
// the first total places the order.
func order(events []Happened) (placed time.Time, value float64, buys bool) {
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
