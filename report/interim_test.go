package report_test

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/experiment/targeting"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/migrations"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/reporttest"
)

const day = 24 * time.Hour

// story is a running experiment called button, with a clock that the test advances. The clock starts on 1 June 2025.
type story struct {
	fixture

	t      *testing.T
	d      experiment.Definition
	passed *atomic.Int64
	waves  int
}

func newBoughtMetric() experiment.Metric {
	return experiment.Metric{Key: "bought", Kind: experiment.MetricConversion, Event: "purchase"}
}

// newStory starts an experiment with the control a, the treatment b and the goal bought, after change has edited it.
func newStory(t *testing.T, change func(*experiment.Definition)) *story {
	t.Helper()
	return newStoryOn(t, newFixture(t), change)
}

// newUpgradeStory is like newStory, but its database still has the aggregates of earlier releases.
func newUpgradeStory(t *testing.T, change func(*experiment.Definition)) *story {
	t.Helper()
	pool := pgtest.New(t)
	testkit.NoError(t, migrations.Apply(t.Context(), pool.Config().ConnConfig))
	return newStoryOn(t, newFixtureOn(t, pool, 0), change)
}

func newStoryOn(t *testing.T, f fixture, change func(*experiment.Definition)) *story {
	t.Helper()
	s := &story{fixture: f, t: t, passed: new(atomic.Int64)}
	db := pgtest.DB{Pool: s.pool}
	var err error
	s.Store, err = pgstore.New(pgstore.Options{
		DB: db, Now: s.now, Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(), Compile: targeting.Rules(),
		ListenConn: func(ctx context.Context) (*pgx.Conn, error) {
			return pgx.ConnectConfig(ctx, s.pool.Config().ConnConfig)
		},
	})
	testkit.NoError(s.t, err)
	s.Reporter, err = report.New(report.Options{
		DB: db, Writer: db, Experiments: s.Store, Past: s.Store, Domains: s.Store, Now: s.now, StoreAbove: math.MaxInt64, Timeout: time.Hour,
	})
	testkit.NoError(s.t, err)
	s.d = experiment.Definition{
		Key: "button", Layer: "shop", Metrics: []experiment.Metric{newBoughtMetric()},
		Treatments: []experiment.Treatment{{Key: "a", Control: true, Weight: 1}, {Key: "b", Weight: 1}},
	}
	if change != nil {
		change(&s.d)
	}
	_, err = s.CreateExperiment(t.Context(), s.d)
	testkit.NoError(s.t, err)
	s.startExperiment(t)
	s.advanceClock(time.Hour)
	return s
}

func withPlan(size int64) func(*experiment.Definition) {
	return func(d *experiment.Definition) { d.PlannedUnits = size }
}

// runOnBothEngines runs a scenario twice: with reports from PostgreSQL, and with reports from DuckDB.
func runOnBothEngines(t *testing.T, change func(*experiment.Definition), scenario func(*story)) {
	t.Helper()
	for _, path := range []string{"postgresql", "duckdb"} {
		t.Run(path, func(t *testing.T) {
			t.Parallel()
			s := newStory(t, change)
			if path == "duckdb" {
				s.useEngine()
			}
			scenario(s)
		})
	}
}

func (s *story) useEngine() {
	s.t.Helper()
	s.Reporter = s.runReporter(s.t, report.Options{Engine: reporttest.Engine(s.t), StoreAbove: math.MaxInt64, Timeout: time.Hour, Now: s.now})
}

func (s *story) now() time.Time {
	return time.Date(2025, 6, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(s.passed.Load()))
}

func (s *story) advanceClock(d time.Duration) { s.passed.Add(int64(d)) }

func (s *story) exec(sql string, args ...any) {
	s.t.Helper()
	_, err := s.pool.Exec(s.t.Context(), sql, args...)
	testkit.NoError(s.t, err)
}

func (s *story) revise(change func(*experiment.Definition)) {
	s.t.Helper()
	s.advanceClock(time.Minute)
	s.d.Treatments = slices.Clone(s.d.Treatments)
	change(&s.d)
	_, err := s.ReviseExperiment(s.t.Context(), s.d, 0)
	testkit.NoError(s.t, err)
	s.advanceClock(time.Minute)
}

func (s *story) moveToState(to experiment.State) {
	s.t.Helper()
	s.advanceClock(time.Minute)
	_, err := s.MoveExperiment(s.t.Context(), "button", to, 0)
	testkit.NoError(s.t, err)
	s.advanceClock(time.Minute)
}

// exposeNewUnits exposes n new units to a treatment at the current time, and returns their IDs.
func (s *story) exposeNewUnits(treatment string, n int) []string {
	s.t.Helper()
	s.waves++
	ids := units(fmt.Sprint(treatment, s.waves, "-"), n)
	s.importExposures(s.t, treatment, s.now(), ids...)
	return ids
}

func (s *story) recordPurchases(at time.Time, ids ...string) {
	s.t.Helper()
	var events []experiment.Event
	for _, id := range ids {
		events = append(events, purchase(id, at, 100, "EUR"))
	}
	s.importEvents(s.t, events...)
}

// simulateWave exposes the same number of new units to the treatments a, b, c and so on. An hour later, the given number of units in
// each treatment make a purchase.
func (s *story) simulateWave(each int, buyers ...int) {
	s.t.Helper()
	var all []string
	for i, n := range buyers {
		all = append(all, s.exposeNewUnits(string(rune('a'+i)), each)[:n]...)
	}
	s.advanceClock(time.Hour)
	s.recordPurchases(s.now(), all...)
}

func (s *story) readCurrentReport() report.Report {
	s.t.Helper()
	return s.readReport(s.t)
}

// expectReport reads the report, and checks the counts of its first metric and phrases of its text.
func (s *story) expectReport(counts string, phrases ...string) report.Report {
	s.t.Helper()
	r := s.readCurrentReport()
	var got []string
	for _, result := range r.Metrics[0].Results {
		got = append(got, fmt.Sprint(result.Converted, "/", result.Units))
	}
	if strings.Join(got, " ") != counts {
		s.t.Errorf("the counts are %v, want %s", got, counts)
	}
	expectText(s.t, r, phrases...)
	return r
}

func expectText(t *testing.T, r report.Report, phrases ...string) {
	t.Helper()
	var b strings.Builder
	if err := r.WriteText(&b); err != nil {
		t.Fatal(err)
	}
	if r.StoppedAt == nil && strings.Contains(r.Answer, "is the winner") {
		t.Errorf("a running experiment has a winner: %s", r.Answer)
	}
	for _, phrase := range phrases {
		if !strings.Contains(strings.Join(strings.Fields(b.String()), " "), phrase) {
			t.Errorf("no %q in:\n%s", phrase, b.String())
		}
	}
}

func (s *story) expectWinner(r report.Report, want string) {
	s.t.Helper()
	if r.Winner != want {
		s.t.Errorf("the winner is %q, want %q: %s", r.Winner, want, r.Answer)
	}
}

// A newsletter exposes all units at once, and the purchases follow later.
func TestInterim_waitsForOutcomes(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, withPlan(2000), func(s *story) {
		s.simulateWave(1000, 100, 200)
		r := s.expectReport("100/1000 200/1000", "No result yet: the first verdict is due at 2025-06-02 01:00 UTC", "interim 4 of 4: 2,000 units, waiting for outcomes until")
		if r.Answered() {
			s.t.Errorf("the run has an answer before the follow-up period has ended: %s", r.Answer)
		}
		s.advanceClock(day)
		s.expectReport("100/1000 200/1000", "b beats a on bought: 20 % vs 10 %", "The goal metrics show interim analysis 4 of 4")
		s.moveToState(experiment.StateStopped)
		s.expectWinner(s.expectReport("100/1000 200/1000", "b is the winner"), "b")
	})
}

func TestInterim_stopCountsAllOutcomes(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		early int           // the number of units per treatment that buy immediately
		after time.Duration // the delay until the other buyers buy
	}{
		"before the follow-up ends":   {0, time.Hour},
		"after an empty analysis":     {0, 3 * day},
		"after an undecided analysis": {20, 3 * day},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runOnBothEngines(t, withPlan(2000), func(s *story) {
				a, b := s.exposeNewUnits("a", 1000), s.exposeNewUnits("b", 1000)
				if tt.early > 0 {
					s.recordPurchases(s.now(), slices.Concat(a[:tt.early], b[:tt.early])...)
				}
				s.advanceClock(tt.after)
				s.readCurrentReport()
				s.recordPurchases(s.now(), slices.Concat(a[:100], b[:200])...)
				s.moveToState(experiment.StateStopped)
				s.expectWinner(s.expectReport("100/1000 200/1000", "The goal metrics show the final analysis", "at the stop: 2,000 units"), "b")
			})
		})
	}
}

// An analysis of a goal with a window waits until the last unit's window closes. The follow-up period does not apply.
func TestInterim_waitsForTheWindow(t *testing.T) {
	t.Parallel()
	for _, hours := range []float64{0.01, 48} {
		t.Run(fmt.Sprint(hours), func(t *testing.T) {
			t.Parallel()
			runOnBothEngines(t, func(d *experiment.Definition) {
				d.PlannedUnits, d.Metrics[0].Window = 1000, &experiment.Window{ToHours: hours}
			}, func(s *story) {
				s.advanceClock(10 * time.Minute)
				s.recordPurchases(s.now(), slices.Concat(s.exposeNewUnits("a", 500)[:50], s.exposeNewUnits("b", 500)[:150])...)
				s.advanceClock(time.Duration(hours*float64(time.Hour)) - time.Second)
				expectText(s.t, s.readCurrentReport(), "No result yet")
				s.advanceClock(2 * time.Second)
				s.expectReport("50/500 150/500", "b beats a on bought: 30 % vs 10 %")
			})
		})
	}
}

func TestInterim_pastThePlan(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, withPlan(400), func(s *story) {
		s.simulateWave(100, 10, 12)
		s.advanceClock(day)
		s.simulateWave(100, 10, 12)
		s.simulateWave(1000, 100, 50)
		s.expectReport("10/100 12/100", "has continued past its plan", "current data: 2,400 units", "b 6.17 % not tested yet")
		s.advanceClock(day)
		s.simulateWave(1000, 100, 50)
		r := s.expectReport("220/2200 124/2200", "has continued past its plan", "The goal metrics show the current data", "a (control) beats b", "interim 4 of 4: 400 units")
		if troubles := r.Gist().Troubles; !slices.Contains(troubles, "past its planned sample size") {
			s.t.Errorf("the overview has the problems %q", troubles)
		}
	})
}

// A difference that a single test would accept is not enough once the plan has spent its error rate.
func TestInterim_stopSpendsNoExtraAlpha(t *testing.T) {
	t.Parallel()
	s := newStory(t, withPlan(2000))
	s.simulateWave(1000, 100, 110)
	s.advanceClock(day)
	s.simulateWave(1000, 100, 145)
	s.moveToState(experiment.StateStopped)
	s.expectWinner(s.expectReport("200/2000 255/2000", "No winner", "a new verdict needs much stronger evidence"), "") // z is 2.7
}

func TestInterim_verdictStays(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, withPlan(2000), func(s *story) {
		for range 3 {
			s.simulateWave(250, 25, 36)
			s.advanceClock(day)
		}
		s.expectReport("75/750 108/750", "b beats a on bought") // z is 2.6
		s.simulateWave(250, 50, 15)
		s.advanceClock(day)
		history := []string{
			"14.4 % vs 10 % at interim analysis 3 of 4", "the later data do not confirm it: 12.3 % in b vs 12.5 % in a",
			"interim 1 of 4: 500 units", "interim 2 of 4: 1,000 units", "interim 3 of 4: 1,500 units", "interim 4 of 4: 2,000 units",
		}
		s.expectReport("125/1000 123/1000", append(history, "b beats a")...)
		s.moveToState(experiment.StateStopped)
		s.expectWinner(s.expectReport("125/1000 123/1000", history...), "b")
		s.moveToState(experiment.StateArchived)
		s.expectWinner(s.expectReport("125/1000 123/1000", history...), "b")
	})
}

// An analysis is evaluated once. Only a rebuild, which users request after correcting data, evaluates the analysis again.
func TestInterim_isEvaluatedOnce(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, withPlan(4000), func(s *story) {
		began, a, b := s.now(), s.exposeNewUnits("a", 1000), s.exposeNewUnits("b", 1000)
		s.recordPurchases(began, slices.Concat(a[:100], b[:200])...)
		s.advanceClock(2 * day)
		s.expectReport("100/1000 200/1000", "b beats a")
		s.recordPurchases(began, a[100:200]...)
		s.advanceClock(2 * time.Hour)
		s.expectReport("100/1000 200/1000", "b beats a")
		testkit.NoError(s.t, s.RebuildSums(s.t.Context(), "button"))
		s.expectReport("200/1000 200/1000", "No winner yet")
	})
}

// History is imported in parts: the assignments, then the events of one treatment, then those of the other.
func TestInterim_followsAnImport(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, withPlan(4000), func(s *story) {
		past, a, b := s.now().Add(-10*day), units("a", 1000), units("b", 1000)
		s.importExposures(s.t, "a", past, a...)
		s.importExposures(s.t, "b", past, b...)
		s.advanceClock(3 * time.Hour)
		s.readCurrentReport()
		s.recordPurchases(past, a[:100]...)
		s.advanceClock(time.Minute)
		s.expectReport("100/1000 0/1000")
		s.recordPurchases(past, b[:200]...)
		s.advanceClock(2 * time.Hour)
		s.expectReport("100/1000 200/1000", "b beats a")
	})
}
