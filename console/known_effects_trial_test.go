package console_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report/content"
)

const (
	oneDay      = 24 * time.Hour
	unitsPerDay = 300
)

// trial is a simulated experiment whose true effects are known, with the raw data that it has produced.
type trial struct {
	random *rand.Rand
	d      experiment.Definition

	lifts          map[string]float64 // the true relative effects, by treatment
	rates          []float64          // the base rate of each day
	delay          time.Duration      // the mean time from the exposure to the purchase
	days           int
	addsC          int // the day on which treatment c is added; a day after the end means never
	reweighs       int // the day on which the weights change
	importsPast    bool
	stopsAtAnswer  bool
	checksPostgres bool

	units            []trialUnit // sorted by exposure time
	started, stopped time.Time
}

// trialUnit is the raw data of one unit.
type trialUnit struct {
	id, treatment   string
	exposed, bought time.Time // bought is zero if the unit never buys
	delivered       bool
}

func pick[T any](random *rand.Rand, options ...T) T { return options[random.IntN(len(options))] }

// newTrial derives a trial from a seed: the analysis method, the window, the true effects, the seasonal rates, the edits, the imports
// and the stopping rule.
func newTrial(seed int) *trial {
	r := rand.New(rand.NewPCG(uint64(seed), 50))
	key := fmt.Sprint("seed", seed)
	tr := &trial{
		random: r, days: 4 + r.IntN(3), delay: pick(r, time.Hour, 12*time.Hour, 2*oneDay), addsC: pick(r, 0, 2, 2, 99), reweighs: pick(r, 1, 3, 99),
		importsPast: r.IntN(3) == 0, stopsAtAnswer: r.IntN(3) == 0, checksPostgres: r.IntN(4) == 0,
		lifts: pick(r,
			map[string]float64{}, map[string]float64{"b": 0.8, "c": 0.8}, map[string]float64{"b": 1, "c": 0.6},
			map[string]float64{"b": 1.2}, map[string]float64{"b": 0.2, "c": 1.2}, map[string]float64{"b": -0.6, "c": -0.6},
		),
		d: experiment.Definition{
			Key: key, Layer: key, Metrics: []experiment.Metric{newBuyersMetric()},
			Treatments: []experiment.Treatment{{Key: "a", Control: true, Weight: 1}, {Key: "b", Weight: 1}},
		},
	}
	before, after := pick(r, 0.1, 0.25, 0.4), pick(r, 0.1, 0.25, 0.4) // The base rate changes on the third day.
	tr.rates = []float64{before, before, after, after, after, pick(r, before, after)}
	switch seed % 4 {
	case 0, 1:
		tr.d.PlannedUnits, tr.d.FollowUpHours = pick[int64](r, 600, 1200, 2400), pick(r, nil, new(0.0), new(36.0))
	case 2:
		tr.d.FixedHorizon = r.IntN(2) == 0
	}
	if r.IntN(3) == 0 {
		tr.d.Metrics[0].Window = &experiment.Window{ToHours: pick(r, 12.5, 24)}
	}
	return tr
}

func (tr *trial) String() string { return tr.d.Key }

func (tr *trial) startExperiment(t *testing.T, s timedShop) {
	t.Helper()
	_, err := s.store.CreateLayer(t.Context(), experiment.Layer{Key: tr.d.Layer, UnitType: "user"})
	testkit.NoError(t, err)
	s.startExperiment(t, tr.d)
	if tr.started = s.now(); tr.importsPast {
		tr.enrollUnits(t, s, tr.started.Add(-2*oneDay), tr.rates[0])
	}
}

// applyEdits makes the changes that are due at the beginning of a day.
func (tr *trial) applyEdits(t *testing.T, s timedShop, day int) {
	t.Helper()
	if day == tr.addsC {
		tr.d.Treatments = append(tr.d.Treatments, experiment.Treatment{Key: "c", Weight: 1})
	}
	if day == tr.reweighs {
		tr.d.Treatments[tr.random.IntN(2)].Weight = 3
	}
	if day == tr.addsC || day == tr.reweighs {
		_, err := s.store.ReviseExperiment(t.Context(), tr.d, 0)
		testkit.NoError(t, err)
	}
}

// simulateDay advances the clock by one day, and then sends that day's exposures and purchases.
func (tr *trial) simulateDay(t *testing.T, s timedShop, day int) {
	t.Helper()
	begin := s.now()
	s.advanceClock(oneDay)
	tr.enrollUnits(t, s, begin, tr.rates[day])
	tr.sendPurchases(t, s)
}

// enrollUnits exposes the units of the day that starts at begin, and draws the purchase time of each buyer.
func (tr *trial) enrollUnits(t *testing.T, s timedShop, begin time.Time, rate float64) {
	t.Helper()
	var lots []string
	for _, arm := range tr.d.Treatments {
		lots = append(lots, slices.Repeat([]string{arm.Key}, arm.Weight)...)
	}
	in := experiment.AssignmentImport{Experiment: tr.d.Key, UnitType: "user", Exposed: true}
	for i := range unitsPerDay {
		u := trialUnit{id: fmt.Sprint(tr.d.Key, "-", len(tr.units)), treatment: pick(tr.random, lots...)}
		u.exposed = begin.Add(time.Duration(i)*oneDay/unitsPerDay + time.Second)
		if tr.random.Float64() < rate*(1+tr.lifts[u.treatment]) {
			u.bought = u.exposed.Add(time.Duration(tr.random.ExpFloat64() * float64(tr.delay))).Truncate(time.Millisecond)
		}
		tr.units = append(tr.units, u)
		in.Rows = append(in.Rows, experiment.ImportedAssignment{Unit: user(u.id), Treatment: u.treatment, At: u.exposed})
	}
	_, err := s.store.ImportAssignments(t.Context(), in)
	testkit.NoError(t, err)
}

// sendPurchases sends the purchases that have happened by now, as an import or as live events.
func (tr *trial) sendPurchases(t *testing.T, s timedShop) {
	t.Helper()
	var events []experiment.Event
	for i := range tr.units {
		if u := &tr.units[i]; !u.delivered && !u.bought.IsZero() && !u.bought.After(s.now()) {
			u.delivered = true
			events = append(events, experiment.Event{
				ID: experiment.EventID(uuid.New()), Unit: user(u.id), Type: "purchase", OccurredAt: u.bought, ItemsTotal: new(int64(1000)), Currency: "EUR",
			})
		}
	}
	if tr.random.IntN(2) == 0 {
		s.importEvents(t, events...)
		return
	}
	for batch := range slices.Chunk(events, 200) {
		_, err := s.store.Record(t.Context(), batch)
		testkit.NoError(t, err)
	}
}

// span holds the cutoff times for the exposures and events that an analysis should count.
type span struct {
	exposures, events time.Time
	closed            time.Time // with a window, only units whose window ends before this time count
}

// countUnitsAndBuyers returns the units and the buyers of each treatment that has units, from the raw data alone.
func (tr *trial) countUnitsAndBuyers(in span) map[string][2]int64 {
	out := map[string][2]int64{}
	for _, u := range tr.units {
		counts, buys := !u.exposed.After(in.exposures), !u.bought.IsZero() && !u.bought.After(in.events)
		if tr.d.Metrics[0].Window != nil {
			end := u.exposed.Add(tr.followUp())
			counts, buys = counts && end.Before(in.closed), buys && u.bought.Before(end)
		}
		if n := out[u.treatment]; counts && buys {
			out[u.treatment] = [2]int64{n[0] + 1, n[1] + 1}
		} else if counts {
			out[u.treatment] = [2]int64{n[0] + 1, n[1]}
		}
	}
	return out
}

// followUp returns the window of the goal, or else the follow-up period.
func (tr *trial) followUp() time.Duration {
	hours := 24.0
	if w := tr.d.Metrics[0].Window; w != nil {
		hours = w.ToHours
	} else if tr.d.FollowUpHours != nil {
		hours = *tr.d.FollowUpHours
	}
	return time.Duration(hours * float64(time.Hour))
}

// interimSpans returns the cutoffs of each interim analysis that is due by now, keyed by the number of the analysis. If the imported
// history covers several quarters of the plan, those quarters form one analysis.
func (tr *trial) interimSpans(now time.Time) map[int]span {
	out := map[int]span{}
	for look := 1; look <= 4 && tr.d.PlannedUnits > 0; look++ {
		last := int(tr.d.PlannedUnits)*look/4 - 1
		if last >= len(tr.units) {
			break
		}
		cut, end := tr.units[last].exposed, tr.units[last].exposed.Add(tr.followUp())
		if cut.Before(tr.started) {
			delete(out, look-1)
			cut, end = tr.started, tr.units[unitsPerDay-1].exposed.Add(tr.followUp())
		}
		if end.Before(cut) {
			end = cut
		}
		if !end.After(now) {
			out[look] = span{cut, end, end.Add(time.Nanosecond)}
		}
	}
	return out
}

// checkCounts compares the goal of a report, and each of its analyses, with the raw data.
func (tr *trial) checkCounts(t *testing.T, r content.Report) {
	t.Helper()
	compare := func(what string, m content.Metric, in span) {
		t.Helper()
		got := map[string][2]int64{}
		for _, result := range m.Results {
			if result.Units > 0 {
				got[result.Treatment] = [2]int64{result.Units, result.Converted}
			}
		}
		if want := tr.countUnitsAndBuyers(in); !maps.Equal(got, want) {
			t.Errorf("%s: %s has the units and buyers %v, want %v", tr, what, got, want)
		}
	}
	shown := span{tr.stopped, tr.stopped, tr.stopped}
	if tr.stopped.IsZero() {
		if shown = (span{r.GeneratedAt, r.GeneratedAt, r.GeneratedAt}); tr.followUp()%time.Hour == 0 {
			shown.closed = shown.closed.Truncate(time.Hour)
		}
	}
	if p := r.Method.Plan; p != nil {
		due := tr.interimSpans(shown.events)
		if tr.stopped.IsZero() && p.Shown == content.AnalysisInterim { // After the stop, all outcomes count.
			shown = due[p.Look]
		}
		for _, a := range r.Analyses {
			if a.Kind == content.AnalysisInterim && !a.Waiting {
				compare(fmt.Sprint("interim analysis ", a.Look), a.Metrics[0], due[a.Look])
				delete(due, a.Look)
			}
		}
		if len(due) > 0 {
			t.Errorf("%s: the report lacks the interim analyses %v", tr, due)
		}
	}
	compare("the report", r.Metrics[0], shown)
}
