package report_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"gonum.org/v1/gonum/stat/distuv"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
)

// emptyBackend is a stub without a database or experiments.
type emptyBackend struct{}

func (emptyBackend) Read(context.Context, func(context.Context, *pgx.Conn) error) error {
	return errors.New("there is no database")
}

func (emptyBackend) Experiment(context.Context, string) (experiment.Experiment, error) {
	return experiment.Experiment{}, experiment.ErrNotFound
}

// computePower runs a power analysis from the numbers in the query alone, without a database.
func computePower(t *testing.T, q content.PowerQuery) (content.Power, error) {
	t.Helper()
	r, err := report.New(report.Options{DB: emptyBackend{}, Experiments: emptyBackend{}, Now: time.Now})
	if err != nil {
		t.Fatal(err)
	}
	return r.Power(t.Context(), q)
}

func mustComputePower(t *testing.T, q content.PowerQuery) content.Power {
	t.Helper()
	p, err := computePower(t, q)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// The textbook sample size for an effect of half a standard deviation is 63 units per treatment. The shop query uses the numbers of the
// examples in package stats.
func TestPower_textbook(t *testing.T) {
	t.Parallel()
	half := content.PowerQuery{UnitsPerDay: 10, Mean: new(100.), SD: new(20.), Lift: 0.1}
	shop := content.PowerQuery{UnitsPerDay: 8000, Rate: new(0.04), Lift: 0.1}
	quarter, three, share := half, half, half
	quarter.Weights, three.Weights, share.Traffic = []int{3, 1}, []int{1, 1, 1}, 0.5
	for name, tt := range map[string]struct {
		q           content.PowerQuery
		units, days int
	}{
		"half a standard deviation":      {half, 126, 13},
		"a decrease needs the same size": {content.PowerQuery{UnitsPerDay: 10, Mean: new(100.), SD: new(20.), Lift: -0.1}, 126, 13},
		"a rate":                         {shop, 78_950, 10},
		"a quarter treated":              {quarter, 168, 17},
		"half of the traffic":            {share, 126, 26},
		"two treatments share alpha":     {three, 229, 23}, // 126 × 3/2 for the third group, × 9.5052 / 7.8489 for the shared alpha
	} {
		plan := mustComputePower(t, tt.q).Plan.FixedHorizon
		if plan.Units == nil || plan.Days == nil || *plan.Units != int64(tt.units) || *plan.Days != tt.days {
			t.Errorf("%s: %s, want %d units in %d days", name, formatPlan(plan), tt.units, tt.days)
		}
	}
	saved := mustComputePower(t, shop).Savings
	if got := saved[0].With.FixedHorizon; *got.Units != 59_213 {
		t.Errorf("with a correlation of 0.5: %s, want 59213 units", formatPlan(got))
	}
	if with, without := *saved[1].With.Watched.Units, *saved[1].Without.Watched.Units; math.Abs(float64(with)/float64(without)-2./3) > 0.001 {
		t.Errorf("two factors take %d units, two treatments %d, want 2/3", with, without)
	}
}

func formatPlan(p content.PowerPlan) string {
	text := fmt.Sprintf("lift %v", p.Lift)
	if p.Units != nil {
		text += fmt.Sprintf(", %d units", *p.Units)
	}
	if p.Days != nil {
		text += fmt.Sprintf(", %d days", *p.Days)
	}
	return text
}

// Simulated experiments of the planned size reach the planned power with the tests that reports use. Checking the sequential test every
// day detects the lift even more often.
func TestPower_simulated(t *testing.T) {
	t.Parallel()
	const rate, lift, runs, perDay = 0.1, 0.2, 2000, 1000
	plan := mustComputePower(t, content.PowerQuery{UnitsPerDay: perDay, Rate: new(rate), Lift: lift}).Plan
	watched, once := *plan.Watched.Units, *plan.FixedHorizon.Units
	if ratio := float64(watched) / float64(once); ratio < 1.4 || ratio > 2 {
		t.Errorf("the sequential test needs %d units and the fixed-horizon test %d, want a ratio of 1.4 to 2", watched, once)
	}
	source := rand.NewPCG(1, 2)
	var atOnce, atEnd, ever int
	for range runs {
		var control, treatment stats.Proportion
		found := false
		growSample := func(units int64) stats.ProportionTest {
			for arm, p := range map[*stats.Proportion]float64{&control: rate, &treatment: rate * (1 + lift)} {
				more := units/2 - arm.N
				arm.N += more
				arm.Successes += int64(distuv.Binomial{N: float64(more), P: p, Src: source}.Rand())
			}
			z, err := stats.TwoProportions(control, treatment, 0.05)
			if err != nil {
				t.Fatal(err)
			}
			return z
		}
		isSignificantAt := func(units int64) bool {
			_, p, err := stats.Sequence(growSample(units).Z.Value, 1, units, 5000, 0.05)
			if err != nil {
				t.Fatal(err)
			}
			return p.Value < 0.05
		}
		for units := int64(perDay); units < once; units += perDay {
			found = isSignificantAt(units) || found
		}
		if growSample(once).P.Value < 0.05 {
			atOnce++
		}
		for units := once + perDay; units < watched; units += perDay {
			found = isSignificantAt(units) || found
		}
		last := isSignificantAt(watched)
		if last {
			atEnd++
		}
		if found || last {
			ever++
		}
	}
	const noise = 3 * 0.4 * 0.0224 // three standard errors of a share of 0.8
	if got := float64(atOnce) / runs; math.Abs(got-0.8) > noise {
		t.Errorf("the power of the fixed-horizon test is %g, want 0.8", got)
	}
	if got := float64(atEnd) / runs; math.Abs(got-0.8) > noise {
		t.Errorf("the power of the sequential test at the planned size is %g, want 0.8", got)
	}
	if ever <= atEnd {
		t.Errorf("%d runs detected the lift at any analysis and %d at the last analysis, want more at any analysis", ever, atEnd)
	}
}

func TestPower_refuses(t *testing.T) {
	t.Parallel()
	good := content.PowerQuery{UnitsPerDay: 100, Rate: new(0.5), Lift: 0.1}
	for name, tt := range map[string]struct {
		change        func(q *content.PowerQuery)
		field, reason string
	}{
		"neither lift nor days": {func(q *content.PowerQuery) { q.Lift = 0 }, "lift", "or the available days"},
		"both lift and days":    {func(q *content.PowerQuery) { q.Days = 3 }, "days", "set one of the two"},
		"a lift in percent":     {func(q *content.PowerQuery) { q.Lift = 10 }, "lift", "0.05 for 5 %"},
		"a rate above 100 %":    {func(q *content.PowerQuery) { q.Rate = new(0.95) }, "lift", "conversion rate above 100 %"},
		"no traffic":            {func(q *content.PowerQuery) { q.UnitsPerDay = 0 }, "units_per_day", "choose an experiment"},
		"no baseline":           {func(q *content.PowerQuery) { q.Rate = nil }, "rate", "choose an experiment"},
		"no variation":          {func(q *content.PowerQuery) { q.Rate, q.Mean, q.SD = nil, new(1.), new(0.) }, "sd", "needs a metric that varies"},
		"a mean without sd":     {func(q *content.PowerQuery) { q.Rate, q.Mean = nil, new(1.) }, "sd", "must be set together"},
		"no such experiment":    {func(q *content.PowerQuery) { q.Experiment = "buton" }, "experiment", "lists all"},
		"one arm":               {func(q *content.PowerQuery) { q.Weights = []int{1} }, "weights", "control first"},
		"too many cells":        {func(q *content.PowerQuery) { q.Levels = []int{8, 8} }, "levels", "at most 32"},
	} {
		q := good
		tt.change(&q)
		_, err := computePower(t, q)
		if expectRefusal, ok := errors.AsType[*experiment.InvalidError](err); !ok || expectRefusal.Field != tt.field || !strings.Contains(expectRefusal.Reason, tt.reason) {
			t.Errorf("%s = %v, want %s: %s", name, err, tt.field, tt.reason)
		}
	}
}

// Each kind of result recommends an action.
func TestPower_text(t *testing.T) {
	t.Parallel()
	slow := content.PowerQuery{UnitsPerDay: 100, Rate: new(0.04)}
	with := func(lift float64, days int) content.PowerQuery {
		q := slow
		q.Lift, q.Days = lift, days
		return q
	}
	for want, q := range map[string]content.PowerQuery{
		"To detect a lift of 50 %, run the experiment for up to":       with(0.5, 0),
		"fixed-horizon test (fixed_horizon), which is evaluated once":  with(0.17, 0),
		"more than a year: detecting a lift of 1 % needs":              with(0.01, 0),
		"is detectable after 8 weeks. Or give the experiment more":     with(0.01, 0),
		"In 28 days, the default sequential test can detect a lift of": with(0, 28),
	} {
		if got := mustComputePower(t, q).Answer; !strings.Contains(got, want) {
			t.Errorf("%s: want %q", got, want)
		}
	}
	few := content.PowerQuery{UnitsPerDay: 1, Rate: new(0.5), Days: 2}
	if got := mustComputePower(t, few).Answer; !strings.Contains(got, "In 2 days, no lift is detectable: 2 units are too few") {
		t.Error(got)
	}
}

// The power analysis uses the data of an existing experiment, whose number of new units falls every day.
func TestPower_experiment(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	d := experiment.Definition{
		Key: "button", Layer: "shop", Slots: []experiment.SlotRange{{From: 0, To: 5000}},
		Treatments: []experiment.Treatment{{Key: "blue", Control: true, Weight: 1}, {Key: "green", Weight: 1}},
		Metrics: []experiment.Metric{
			{Key: "bought", Kind: experiment.MetricConversion, Event: "purchase"},
			{Key: "rounds", Kind: experiment.MetricMean, Event: "rounds", BaselineDays: 7},
			{Key: "never", Kind: experiment.MetricConversion, Event: "refund", Observed: true},
		},
	}
	if _, err := f.CreateExperiment(t.Context(), d); err != nil {
		t.Fatal(err)
	}
	c := f.serveAPI(t)
	expectRefusal := func(q content.PowerQuery, reason string) {
		t.Helper()
		if _, err := c.Reports().Power(t.Context(), q); err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("%+v = %v, want %s", q, err, reason)
		}
	}
	ask := content.PowerQuery{Experiment: "button", Lift: 0.5}
	expectRefusal(ask, "has not run yet")
	f.startExperiment(t)
	expectRefusal(ask, "has no exposed units")

	first := time.Date(2026, 3, 10, 12, 0, 0, 0, time.UTC)
	seen, total := []int64{}, int64(0)
	for day, n := range []int{40, 24, 18, 14, 12, 11, 10, 9, 8, 8, 8, 7, 7, 7} {
		at := first.AddDate(0, 0, day)
		for _, treatment := range []string{"blue", "green"} {
			ids := units(fmt.Sprintf("%s-%d-", treatment, day), n)
			f.importExposures(t, treatment, at, ids...)
			var events []experiment.Event
			for i, id := range ids {
				events = append(events, newRoundsEvent(id, at.AddDate(0, 0, -1), float64(i%4)), newRoundsEvent(id, at.Add(time.Hour), float64(i%4+i%3)))
				if i%4 == 0 {
					events = append(events, purchase(id, at.Add(time.Hour), 100, "EUR"))
				}
			}
			f.importEvents(t, events...)
		}
		total += int64(2 * n)
		seen = append(seen, total)
	}
	plan := func(q content.PowerQuery) content.Power {
		t.Helper()
		p, err := c.Reports().Power(t.Context(), q)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	p := plan(ask)
	if p.After[0].Units != seen[6] || p.After[1].Units != seen[13] {
		t.Errorf("after = %+v, want %d units in a week and %d in two", p.After, seen[6], seen[13])
	}
	if later := p.After[2].Units; later <= seen[13]+50 || later >= seen[13]+2*(seen[13]-seen[6]) {
		t.Errorf("%d units in 4 weeks, want the enrollment to keep slowing", later)
	}
	control := f.readReport(t).Metrics[0].Results[0]
	if q := p.Question; q.Metric != "bought" || *q.Rate != control.Value.Value || q.Traffic != 0.5 || q.Goals != 2 || p.Run != 1 {
		t.Errorf("planned for %+v of run %d, want the control's rate %v, half of the layer and 2 goals", q, p.Run, control.Value)
	}
	fromNumbers := mustComputePower(t, content.PowerQuery{UnitsPerDay: 1, Rate: p.Question.Rate, Goals: 2, Lift: 0.5})
	if *fromNumbers.Plan.Watched.Units != *p.Plan.Watched.Units {
		t.Errorf("the plan from the experiment is %s, but the plan from the same numbers is %s", formatPlan(p.Plan.Watched), formatPlan(fromNumbers.Plan.Watched))
	}
	ask.Traffic = 1
	if whole := plan(ask).After[1]; whole.Units != 2*seen[13] {
		t.Errorf("with all of the layer %+v, want %d units", whole, 2*seen[13])
	}

	// The correlation with pre-exposure behavior is measured, and the plan for a CUPED metric uses it.
	rounds := plan(content.PowerQuery{Experiment: "button", Metric: "rounds", Days: 14})
	measured := f.readReport(t).Metrics[1].Results[1].Comparison.Adjusted.Reduction.Value
	if got := *rounds.Question.Correlation; math.Abs(got*got-measured) > 1e-9 || measured < 0.3 || rounds.Question.BaselineDays != 7 {
		t.Errorf("correlation = %g, want the square root of %g", got, measured)
	}
	saved := rounds.Savings[0]
	if with, without := saved.With.Watched.Lift, saved.Without.Watched.Lift; with != rounds.Plan.Watched.Lift || !(with.Value < 0.9*without.Value) {
		t.Errorf("the detectable lift is %v with CUPED, %v without CUPED, and %v in the plan", with, without, rounds.Plan.Watched.Lift)
	}
	if got := plan(ask).Savings[0].How; !strings.Contains(got, "as measured for rounds") {
		t.Errorf("savings of another metric: %s", got)
	}
	if got := plan(content.PowerQuery{Experiment: "button", Days: 14, BaselineDays: 30}).Question.BaselineDays; got != 30 {
		t.Errorf("the plan has a baseline of %d days, want the requested 30", got)
	}
	expectRefusal(content.PowerQuery{Experiment: "button", Metric: "never", Days: 14}, `never: no event "refund" was ever received`)
	expectRefusal(content.PowerQuery{Experiment: "button", Metric: "bougt", Days: 14}, "choose one of bought, rounds, never")

	// The result is conservative after the run's events are archived.
	before := plan(ask)
	if _, err := f.MoveExperiment(t.Context(), "button", experiment.StateStopped, 0); err != nil {
		t.Fatal(err)
	}
	if files, err := archiveBefore(t.Context(), f.newArchive(), "2026-06"); err != nil || !f.readReport(t).MovedOut {
		t.Fatalf("archiving wrote %d files and returned %v, but the run is not frozen", len(files), err)
	}
	after := plan(ask)
	for i, a := range after.After {
		if b := before.After[i]; a.Units != b.Units || a.FixedHorizon.Defined && a.FixedHorizon.Value < b.FixedHorizon.Value {
			t.Errorf("without the events, the plan has %+v instead of %+v", a, b)
		}
	}
}
