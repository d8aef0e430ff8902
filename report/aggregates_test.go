package report_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/report"
)

// flakyDB loses responses and connections, and retries as the real pools do.
type flakyDB struct {
	pgtest.DB

	random *rand.Rand
}

func (s flakyDB) Do(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error {
	switch s.random.IntN(4) {
	case 0: // the first one was done, and nobody heard of it
		if err := s.DB.Do(ctx, fn); err != nil {
			return err
		}
	case 1: // the server ends the session in the middle
		lost := errors.New("lost")
		err := s.DB.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
			if _, err := c.Exec(ctx, `SET idle_in_transaction_session_timeout = '1ms'`); err != nil {
				return err
			}
			_ = fn(ctx, c) // it may have been quick enough
			_, _ = c.Exec(ctx, `RESET idle_in_transaction_session_timeout`)
			return lost
		})
		if !errors.Is(err, lost) {
			return err
		}
	}
	return s.DB.Do(ctx, fn)
}

func everyKeptMetric() []experiment.Metric {
	return []experiment.Metric{
		{Key: "bought", Kind: experiment.MetricConversion, Event: "purchase"},
		{Key: "sales", Kind: experiment.MetricSales, Event: "purchase", Cap: new(900.0)},
		{Key: "order_value", Kind: experiment.MetricSales, Event: "purchase", Per: "purchase"},
		{Key: "sales_per_visit", Kind: experiment.MetricSales, Event: "purchase", Per: "visit"},
		{Key: "adjusted", Kind: experiment.MetricSales, Event: "purchase", BaselineDays: 14},
		{Key: "rounds", Kind: experiment.MetricMean, Event: "rounds"},
		{Key: "steps", Kind: experiment.MetricFunnel, Event: "purchase", Steps: &experiment.Steps{"visit", "rounds"}},
		{Key: "soon", Kind: experiment.MetricConversion, Event: "purchase", Window: &experiment.Window{ToHours: 1.5}}, // is not kept
		{Key: "later", Kind: experiment.MetricSales, Event: "purchase", BaselineDays: 14, Window: &experiment.Window{FromHours: 1, ToHours: 30}},
		{Key: "back", Kind: experiment.MetricRetention, Event: "visit", Window: &experiment.Window{FromHours: 12, ToHours: 36}},
		{Key: "capped", Kind: experiment.MetricSales, Event: "purchase", CapQuantile: 0.9, SkipUnsigned: true},
		{Key: "rounds_per_visit", Kind: experiment.MetricCount, Event: "rounds", Per: "visit", Guardrail: true, Margin: 0.1},
		{Key: "usual_order", Kind: experiment.MetricSales, Event: "purchase", Per: "visit", CapQuantile: 0.6, Observed: true},
		{Key: "median", Kind: experiment.MetricQuantile, Event: "rounds", Quantile: 0.5}, // is not kept
	}
}

// TestKeeper_matchesRawEvents: whatever happens to units, in any order, with answers and sessions
// lost, a report from kept sums is the one from the events themselves.
func TestKeeper_matchesRawEvents(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.follow(t)
	d := f.define(t, everyKeptMetric(), map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.start(t)
	life := &life{fixture: f, random: rand.New(rand.NewPCG(seed(), 20)), at: time.Now().Add(-100 * time.Hour).Truncate(time.Second)}
	keeper := report.Keeper{DB: flakyDB{pgtest.DB{Pool: f.pool}, rand.New(rand.NewPCG(seed(), 2))}, Experiments: f.Store, Logger: slog.New(slog.DiscardHandler)}
	f.assign(t, "blue", life.at, "first") // so that a history has all days, whatever time it is
	life.simulate(t, 150)
	if _, err := f.pool.Exec(t.Context(), `
WITH kept AS (INSERT INTO kept_run SELECT id, '', now() FROM run)
INSERT INTO kept_breakdown SELECT id, property, days FROM run, (VALUES ('device', 0), ('page', 3)) asked (property, days)`); err != nil {
		t.Fatal(err)
	}
	asked := []report.Settings{{By: "device"}, {Days: 3}, {By: "page"}}
	for round := range 6 {
		if err := keeper.Step(t.Context()); err != nil {
			t.Fatal(err)
		}
		f.compareAggregates(t, fmt.Sprint("round ", round), asked[round%len(asked)])
		if round == 1 { // from now on there are strata
			d.Treatments[1].Weight = 2
			if _, err := f.ReviseExperiment(t.Context(), d, 0); err != nil {
				t.Fatal(err)
			}
		}
		life.simulate(t, 25)
	}
	if _, err := f.MoveExperiment(t.Context(), "button", experiment.StateStopped, 0); err != nil {
		t.Fatal(err)
	}
	life.simulate(t, 25)
	if err := keeper.Step(t.Context()); err != nil {
		t.Fatal(err)
	}
	f.compareAggregates(t, "after the stop", report.Settings{By: "device", Days: 3})
	f.compareHistory(t)
}

// compareAggregates compares the report from incremental aggregates with the report from raw events.
func (f fixture) compareAggregates(t *testing.T, when string, s report.Settings) {
	t.Helper()
	kept, refused := f.ReportWith(t.Context(), "button", s)
	s.Afresh = true
	afresh, err := f.ReportWith(t.Context(), "button", s)
	if fmt.Sprint(refused) != fmt.Sprint(err) {
		t.Fatalf("%s: %v from kept sums, %v from events", when, refused, err)
	}
	if err != nil { // nobody has the property yet
		return
	}
	if !kept.Watermark.Truncate(time.Hour).Equal(afresh.GeneratedAt.Truncate(time.Hour)) {
		return // more windows are over by now
	}
	if kept.Watermark.Equal(kept.GeneratedAt) || !afresh.Watermark.Equal(afresh.GeneratedAt) {
		t.Fatalf("%s: the first report is of %v, made at %v: it is not from kept sums", when, kept.Watermark, kept.GeneratedAt)
	}
	afresh.GeneratedAt, afresh.Watermark = kept.GeneratedAt, kept.Watermark
	afresh.Checks = kept.Checks   // which are not made again for every change
	for i := range kept.Metrics { // which say how long it will take, from now on
		kept.Metrics[i].Answer, afresh.Metrics[i].Answer = "", ""
	}
	if diff := cmp.Diff(afresh, kept, cmp.Comparer(func(a, b time.Time) bool { return a.Equal(b) })); diff != "" {
		t.Fatalf("%s (-from events +kept):\n%s", when, diff)
	}
}

// life generates random activity for a set of users.
type life struct {
	fixture

	random *rand.Rand
	at     time.Time
	events []experiment.EventID
}

func (l *life) simulate(t *testing.T, happenings int) {
	t.Helper()
	for range happenings {
		id := fmt.Sprint("u", l.random.IntN(40))
		at := l.at.Add(time.Duration(l.random.IntN(100*60)) * time.Minute)
		switch n := l.random.IntN(20); {
		case n < 5:
			in := experiment.AssignmentImport{Experiment: "button", UnitType: "user", Exposed: n < 4, Rows: []experiment.ImportedAssignment{
				{Unit: unit(id), Treatment: []string{"blue", "green"}[l.random.IntN(2)], At: at},
			}}
			if _, err := l.ImportAssignments(t.Context(), in); err != nil {
				t.Fatal(err)
			}
		case n < 15:
			l.act(t, id, at)
		default:
			l.applyRareChange(t, id, n)
		}
	}
}

// act records an event.
func (l *life) act(t *testing.T, id string, at time.Time) {
	t.Helper()
	e := valued(id, at, float64(l.random.IntN(7))/4)
	switch l.random.IntN(5) {
	case 0, 1:
		e = order(id, []string{"", "", "a", "b"}[l.random.IntN(4)], at, int64(l.random.IntN(1000)-200))
		if l.random.IntN(6) == 0 {
			e.Currency = "USD"
		}
	case 2:
		e = experiment.Event{Unit: unit(id), Type: "visit", OccurredAt: at}
	}
	var key [16]byte
	for i := range key {
		key[i] = byte(l.random.Uint32())
	}
	e.ID = experiment.EventID(uuid.UUID(key))
	if l.random.IntN(3) == 0 {
		e.Properties = map[string]experiment.Value{"device": experiment.StringValue([]string{"mobile", "desktop", "tablet"}[l.random.IntN(3)])}
	}
	if l.random.IntN(3) == 0 {
		e.Properties = map[string]experiment.Value{"page": experiment.IntValue(l.random.Int64N(4))}
	}
	e.Sender = experiment.Sender(1 + key[0]%3)
	l.events = append(l.events, e.ID)
	if _, err := l.ImportEvents(t.Context(), []experiment.Event{e}); err != nil {
		t.Fatal(err)
	}
}

// applyRareChange applies a rare change to a unit.
func (l *life) applyRareChange(t *testing.T, id string, n int) {
	t.Helper()
	var err error
	switch n {
	case 15:
		err = l.ExcludeUnit(t.Context(), unit(id), "staff")
	case 16:
		err = l.IncludeUnit(t.Context(), unit(id))
	case 17:
		err = l.Alias(t.Context(), unit(id), unit(fmt.Sprint("u", l.random.IntN(40))))
	case 18:
		if len(l.events) > 0 {
			err = l.VoidEvent(t.Context(), l.events[l.random.IntN(len(l.events))])
		}
	case 19:
		if l.random.IntN(3) == 0 {
			_, err = l.ForgetUnit(t.Context(), unit(id))
		}
	}
	if err != nil && !errors.Is(err, experiment.ErrNotFound) && !errors.Is(err, experiment.ErrOtherPerson) {
		t.Fatal(err)
	}
}

// seed is XPD_SEED, or always the same.
func seed() uint64 {
	if n, err := strconv.ParseUint(os.Getenv("XPD_SEED"), 10, 64); err == nil {
		return n
	}
	return 19
}
