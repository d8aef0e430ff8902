package report

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/gaps"
	"github.com/xpd-platform/xpd/report/internal/results"
)

// Series returns a time series for all units or for the units of an experiment. An experiment's units count by the same
// rules as in its report. Series shares the concurrency limit and the errors of ReportWith, but returns an
// *experiment.InvalidError for an unknown experiment.
func (r *Reporter) Series(ctx context.Context, q content.SeriesQuery) (content.Series, error) {
	out, origin, err := get[content.Series](ctx, r, request{Series: &q}, results.Wait{Recompute: q.Settings.Afresh})
	out.NewerDataAt = origin.NewerDataAt
	if err != nil || q.Experiment == "" {
		return out, err
	}
	warnings, err := r.warnOfSources(ctx, q.Experiment, q.Settings)
	out.Problems = slices.Concat(out.Problems, warnings)
	return out, err
}

func (r *Reporter) planSeries(ctx context.Context, q content.SeriesQuery) (plan, error) {
	periods, err := newCalendar(q)
	if err != nil {
		return plan{}, err
	}
	var run experiment.Run // the zero run selects all units
	treatments := []experiment.Treatment{{}}
	if q.Experiment != "" {
		e, err := r.loadRun(ctx, q.Experiment, q.Settings.Run)
		if errors.Is(err, experiment.ErrNotFound) {
			err = unknownExperimentError(q.Experiment)
		}
		if err != nil {
			return plan{}, err
		}
		run, treatments = *e.Run, e.Treatments
	}
	q.Settings = canonicalSettings(q.Settings, run.No)
	compute := func(ctx context.Context, rd *reading) (_ any, units int64, err error) {
		out := content.Series{By: periods.by, TimeZone: periods.zone.String(), Experiment: q.Experiment, Run: run.No, Event: q.Event, AsOf: q.Settings.AsOf}
		err = rd.read(ctx, func(ctx context.Context, v eventsql.View) error {
			s := eventsql.NewScope(v, run, q.Settings, rd.now)
			if out.GeneratedAt = rd.now.UTC(); rd.now.Before(s.Horizon) {
				s.Horizon = rd.now
			}
			return seriesBuilder{scope: s, run: run, periods: periods, event: q.Event, treatments: treatments}.fill(ctx, &out)
		})
		if err != nil {
			return nil, 0, fmt.Errorf("compute the time series: %w", err)
		}
		for _, p := range out.Points {
			units += p.Units
		}
		return out, units, nil
	}
	return plan{
		request: request{Series: &q}, definitions: []any{run.StoppedAt, treatments}, run: run.ID,
		inputs: listInputs(run, q.Settings), compute: compute, // An order has its final value, so changes after the last period matter too.
	}, nil
}

// seriesBuilder computes a series.
type seriesBuilder struct {
	scope      eventsql.Scope // scope.Run is 0 for a series of all units
	run        experiment.Run
	periods    calendar
	event      string
	treatments []experiment.Treatment // a single unnamed treatment stands for all units
}

// fill reads the series into out. It is safe to retry.
func (b seriesBuilder) fill(ctx context.Context, out *content.Series) (err error) {
	var first time.Time
	if b.scope.Run != 0 && b.periods.from.IsZero() {
		if first, err = b.scope.FirstExposure(ctx); err != nil {
			return err
		}
	}
	days, err := b.periods.days(first, b.scope.Horizon)
	if err != nil {
		return err
	}
	begins := b.periods.midnights(days)
	visits, err := b.scope.Visits(ctx, begins, b.event)
	if err != nil {
		return err
	}
	orders, err := b.scope.Orders(ctx, begins)
	if err != nil {
		return err
	}
	out.From, out.To = days[0].Format(time.DateOnly), days[len(days)-1].Format(time.DateOnly)
	if out.Points = b.points(days[:len(days)-1], visits, orders); b.event == experiment.EventPurchase {
		for _, p := range out.Points { // Corrections and refunds are not purchases.
			*p.Events = p.Orders
		}
	}
	if out.Problems, err = b.removedEventProblems(ctx, begins[0], begins[len(begins)-1].Add(-time.Microsecond)); err == nil && out.Problems == nil {
		out.Problems, err = b.missingTypeProblems(ctx, visits)
	}
	if err != nil {
		return err
	}
	miscounted, err := b.scope.WarnOfMiscounted(ctx, eventsql.Span{From: begins[0], To: begins[len(begins)-1]}, b.event)
	out.Problems = slices.Concat(out.Problems, outOfRangeProblems(orders), b.periods.describeWidening(days), miscounted)
	if err != nil || b.scope.Run != 0 || len(orders) == 0 {
		return err
	}
	unitTypes, err := b.scope.ListUnitTypes(ctx, experiment.EventPurchase, begins[0], begins[len(begins)-1])
	if len(unitTypes) > 1 {
		out.Problems = append(out.Problems, "the purchases name the unit types "+strings.Join(unitTypes, ", ")+
			", and an order that was sent for several types counts several times; the series of an experiment has only one unit type")
	}
	return err
}

// removedEventProblems returns a problem if archiving or retention affects the time range, which includes both times.
func (b seriesBuilder) removedEventProblems(ctx context.Context, from, to time.Time) ([]string, error) {
	all, err := gaps.ReadForRun(ctx, b.scope.Tx, b.run)
	if err != nil {
		return nil, err
	}
	var problems []string
	if missing := all.Within(from, to); len(missing) > 0 {
		problems = []string{"the series is incomplete: " + missing.Summarize().Describe()}
	}
	split, err := all.FindSplitOrders(ctx, b.scope, from, to)
	if split != nil {
		problems = append(problems, split.Describe())
	}
	return problems, err
}

// points returns a point for every period and treatment, filled from the rows. Periods without rows have zeros.
// visits has the counts of units, sessions and events. orders has a row per currency, and a row with Every set that totals all
// currencies.
func (b seriesBuilder) points(days []time.Time, visits []eventsql.VisitsRow, orders []eventsql.OrdersRow) []content.SeriesPoint {
	names := currenciesOf(orders)
	points := make([]content.SeriesPoint, 0, len(days)*len(b.treatments))
	for _, day := range days {
		for _, t := range b.treatments {
			p := content.SeriesPoint{Date: day.Format(time.DateOnly), Treatment: t.Key, Money: make([]content.SeriesMoney, len(names))}
			if b.event != "" {
				p.Events = new(int64)
			}
			for i, name := range names {
				p.Money[i].Currency = name
			}
			points = append(points, p)
		}
	}
	pointAt := func(treatment, period int32) *content.SeriesPoint {
		i := slices.IndexFunc(b.treatments, func(t experiment.Treatment) bool { return int32(t.No) == treatment })
		if i < 0 { // the treatment was added after the experiment was loaded
			return new(content.SeriesPoint{Money: make([]content.SeriesMoney, len(names))})
		}
		return &points[int(period-1)*len(b.treatments)+i]
	}
	for _, v := range visits {
		p := pointAt(v.Treatment, v.Period)
		p.Units, p.Sessions = v.Units, v.Sessions
		if p.Events != nil {
			*p.Events = v.Events
		}
	}
	for _, o := range orders {
		p := pointAt(o.Treatment, o.Period)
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

// currenciesOf lists the currencies by descending number of orders. If there are none, the result is one empty string.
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

// missingTypeProblems returns a problem for each requested event type that was never received. Without it, the zeros
// would look like real inactivity.
func (b seriesBuilder) missingTypeProblems(ctx context.Context, rows []eventsql.VisitsRow) ([]string, error) {
	var sessions, events int64
	for _, r := range rows {
		sessions += r.Sessions
		events += r.Events
	}
	var out []string
	for _, requested := range []struct {
		event string
		found int64
	}{{experiment.EventSession, sessions}, {b.event, events}} {
		if requested.event == "" || requested.found > 0 {
			continue
		}
		problem, err := b.scope.MissingType(ctx, requested.event)
		if err != nil {
			return nil, err
		}
		if problem != "" {
			out = append(out, problem)
		}
	}
	return slices.Compact(out), nil
}

// outOfRangeProblems returns problems for purchases that were excluded as out of range, and for sums that were clamped.
func outOfRangeProblems(rows []eventsql.OrdersRow) (problems []string) {
	var purchases int64
	clamped := false
	for _, r := range rows {
		if !r.Every {
			purchases += r.OutOfRange
			clamped = clamped || max(r.ItemsTotal, r.Discounts, r.Sales, -r.ItemsTotal, -r.Discounts, -r.Sales) == analysis.MaxSum
		}
	}
	if purchases > 0 {
		problems = append(problems, "the series excludes "+words.CountNoun(purchases, "purchase")+" with out-of-range amounts: "+content.OutlierAdvice)
	}
	if clamped {
		problems = append(problems, "some sums are too large to represent and were capped: find the purchases with xpd outliers --amount")
	}
	return problems
}
