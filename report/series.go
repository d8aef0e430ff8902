package report

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
)

// Series returns figures over time, of all units or of those of an experiment, which count by
// the rules of its report. It takes its turn among the reports, and returns their errors;
// an *experiment.InvalidError also for an experiment that does not exist.
func (r *Reporter) Series(ctx context.Context, q content.SeriesQuery) (content.Series, error) {
	periods, err := newCalendar(q)
	if err != nil {
		return content.Series{}, err
	}
	now := r.o.Now()
	out := content.Series{
		By: periods.by, TimeZone: periods.zone.String(), Experiment: q.Experiment, Event: q.Event, GeneratedAt: now.UTC(), AsOf: q.Settings.AsOf,
	}
	var run experiment.Run // without an id: all units
	treatments := []experiment.Treatment{{}}
	if q.Experiment != "" {
		e, err := r.withRun(ctx, q.Experiment, q.Settings.Run)
		if errors.Is(err, experiment.ErrNotFound) {
			err = noExperiment(q.Experiment)
		}
		if err != nil {
			return content.Series{}, err
		}
		run, treatments, out.Run = *e.Run, e.Treatments, e.Run.No
	}
	err = r.read(ctx, func(ctx context.Context, v eventsql.View) error {
		s := eventsql.NewScope(v, run, q.Settings, now)
		if now.Before(s.Horizon) {
			s.Horizon = now
		}
		return account{scope: s, periods: periods, event: q.Event, treatments: treatments}.fill(ctx, &out)
	})
	if err != nil {
		return content.Series{}, fmt.Errorf("make a series: %w", err)
	}
	return out, nil
}

// account is how a series is added up.
type account struct {
	scope      eventsql.Scope // its run is 0 for all units
	periods    calendar
	event      string
	treatments []experiment.Treatment // a single one without a name stands for all units
}

// fill reads everything that out says. It may run again.
func (a account) fill(ctx context.Context, out *content.Series) (err error) {
	var first time.Time
	if a.scope.Run != 0 && a.periods.from.IsZero() {
		if first, err = a.scope.FirstExposure(ctx); err != nil {
			return err
		}
	}
	days, err := a.periods.days(first, a.scope.Horizon)
	if err != nil {
		return err
	}
	begins := a.periods.midnights(days)
	visits, err := a.scope.Visits(ctx, begins, a.event)
	if err != nil {
		return err
	}
	orders, err := a.scope.Orders(ctx, begins)
	if err != nil {
		return err
	}
	out.From, out.To = days[0].Format(time.DateOnly), days[len(days)-1].Format(time.DateOnly)
	out.Points = a.points(days[:len(days)-1], visits, orders)
	if out.Problems, err = a.missing(ctx, visits); err != nil {
		return err
	}
	out.Problems = append(out.Problems, tooLarge(orders)...)
	gone, err := a.scope.MovedMonths(ctx, begins[0], begins[len(begins)-1])
	if gone != "" {
		out.Problems = append(out.Problems, "events of "+gone+" were moved out of the database, and count nowhere")
	}
	return err
}

// points puts the rows into their places among periods in which nothing happened.
func (a account) points(days []time.Time, visits []eventsql.VisitsRow, orders []eventsql.OrdersRow) []content.SeriesPoint {
	names := currenciesOf(orders)
	points := make([]content.SeriesPoint, 0, len(days)*len(a.treatments))
	for _, day := range days {
		for _, t := range a.treatments {
			p := content.SeriesPoint{Date: day.Format(time.DateOnly), Treatment: t.Key, Money: make([]content.SeriesMoney, len(names))}
			if a.event != "" {
				p.Events = new(int64)
			}
			for i, name := range names {
				p.Money[i].Currency = name
			}
			points = append(points, p)
		}
	}
	at := func(treatment, period int32) *content.SeriesPoint {
		i := slices.IndexFunc(a.treatments, func(t experiment.Treatment) bool { return int32(t.No) == treatment })
		if i < 0 { // added a moment ago
			return new(content.SeriesPoint{Money: make([]content.SeriesMoney, len(names))})
		}
		return &points[int(period-1)*len(a.treatments)+i]
	}
	for _, v := range visits {
		p := at(v.Treatment, v.Period)
		p.Units, p.Sessions = v.Units, v.Sessions
		if p.Events != nil {
			*p.Events = v.Events
		}
	}
	for _, o := range orders {
		p := at(o.Treatment, o.Period)
		if o.Every {
			p.Orders, p.Buyers = o.Orders, o.Buyers
			continue
		}
		p.Money[slices.Index(names, currencyOf(o))] = content.SeriesMoney{
			Currency: currencyOf(o), Orders: o.Orders, ItemsTotal: o.ItemsTotal, Discounts: o.Discounts, Sales: o.Sales,
		}
	}
	return points
}

func currencyOf(r eventsql.OrdersRow) string { return *cmp.Or(r.Currency, new(string)) }

// currenciesOf lists the currencies, that of most orders first. There is always one.
func currenciesOf(rows []eventsql.OrdersRow) []string {
	orders := map[string]int64{}
	for _, r := range rows {
		if !r.Every {
			orders[currencyOf(r)] += r.Orders
		}
	}
	if len(orders) == 0 {
		return []string{""}
	}
	names := make([]string, 0, len(orders))
	for name := range orders {
		names = append(names, name)
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(cmp.Compare(orders[b], orders[a]), cmp.Compare(a, b)) })
	return names
}

// missing names types of events that were asked for and never received, which looks as if
// nobody did such a thing.
func (a account) missing(ctx context.Context, rows []eventsql.VisitsRow) ([]string, error) {
	var sessions, events int64
	for _, r := range rows {
		sessions += r.Sessions
		events += r.Events
	}
	var out []string
	for _, asked := range []struct {
		event string
		found int64
	}{{experiment.EventSession, sessions}, {a.event, events}} {
		if asked.event == "" || asked.found > 0 {
			continue
		}
		problem, err := a.scope.MissingType(ctx, asked.event)
		if err != nil {
			return nil, err
		}
		if problem != "" {
			out = append(out, problem)
		}
	}
	return slices.Compact(out), nil
}

// tooLarge names purchases that are left out, and sums that are cut off.
func tooLarge(rows []eventsql.OrdersRow) (problems []string) {
	var purchases int64
	cut := false
	for _, r := range rows {
		if !r.Every {
			purchases += r.OutOfRange
			cut = cut || max(r.ItemsTotal, r.Discounts, r.Sales, -r.ItemsTotal, -r.Discounts, -r.Sales) == analysis.MaxSum
		}
	}
	if purchases > 0 {
		problems = append(problems, "the figures leave out "+words.Counted(purchases, "purchase")+" with absurd amounts: "+content.OutlierAdvice)
	}
	if cut {
		problems = append(problems, "some sums are too large to be told, and are cut off: find the purchases with xpd outliers --amount")
	}
	return problems
}
