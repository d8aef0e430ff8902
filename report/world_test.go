package report_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// world is a random experiment called button, with a concurrent experiment, a holdout, and users who act at random.
type world struct {
	fixture

	t          *testing.T
	random     *rand.Rand
	definition experiment.Definition
	begin      time.Time // the time of the earliest data
	checkpoint time.Time // a time at which a part of the data had been received
	events     []experiment.EventID
	hasAliases bool
	value      func() float64
	amount     int64 // the order of magnitude of purchases
}

func pick[T any](w *world, choices ...T) T { return choices[w.random.IntN(len(choices))] }

func numberFromEnv(name string, fallback uint64) uint64 {
	if n, err := strconv.ParseUint(os.Getenv(name), 10, 64); err == nil {
		return n
	}
	return fallback
}

// newWorld returns a world with one random metric of each kind.
func newWorld(t *testing.T, seed uint64) *world {
	t.Helper()
	return newWorldWith(t, seed, func(w *world, d *experiment.Definition) {
		kinds := experiment.MetricKinds()
		for _, i := range w.random.Perm(len(kinds)) {
			d.Metrics = append(d.Metrics, w.randomMetric(kinds[i]))
		}
		if seed%3 == 0 {
			d.PlannedUnits = 100
		}
	})
}

func newWorldWith(t *testing.T, seed uint64, define func(*world, *experiment.Definition)) *world {
	t.Helper()
	w := &world{fixture: newSlowFixture(t), t: t, random: rand.New(rand.NewPCG(seed, 20)), begin: time.Now().Add(-100 * time.Hour).Truncate(time.Hour)}
	w.hasAliases, w.amount = seed%2 == 1, pick[int64](w, 1, 1, 99_999_999_999)
	w.value = []func() float64{
		func() float64 { return float64(w.random.IntN(7)) },
		func() float64 { return w.random.NormFloat64() * pick(w, 0.001, 1, 1e6) },
		func() float64 { return 1e15 + float64(w.random.IntN(100)) }, // The variance needs exact squares.
		func() float64 { return float64(w.random.IntN(700)) / 100 },
	}[seed%4]
	treatments := []experiment.Treatment{{Key: "blue", Control: true, Weight: 1}, {Key: "green", Weight: 1}}
	w.definition = experiment.Definition{Key: "button", Layer: "shop", Treatments: slices.Clone(treatments)}
	define(w, &w.definition)
	w.must(w.PutDomain(t.Context(), experiment.Domain{Key: experiment.EveryoneDomain, Holdout: 3000}, 0))
	w.must(w.CreateExperiment(t.Context(), w.definition))
	w.startExperiment(t)
	w.startInOwnLayer(t, experiment.Definition{Key: "banner", Treatments: treatments})
	w.importExposures(t, "blue", w.begin, "first") // A history then has all days.
	return w
}

func (w *world) must(_ any, err error) {
	w.t.Helper()
	if err != nil && !errors.Is(err, experiment.ErrNotFound) && !errors.Is(err, experiment.ErrOtherPerson) {
		w.t.Fatal(err)
	}
}

func (w *world) randomMetric(kind experiment.MetricTraits) experiment.Metric {
	m := experiment.Metric{Key: string(kind.Kind), Kind: kind.Kind, Event: pick(w, "purchase", "rounds", "rounds"), SkipUnsigned: pick(w, false, false, true)}
	m.Where = pick(w, nil, nil, nil, &experiment.Conditions{"device": experiment.StringValue("it's $1")}, &experiment.Conditions{"page": experiment.IntValue(4)})
	m.Window = pick(w, nil, nil, nil, &experiment.Window{ToHours: 30.5}, &experiment.Window{FromHours: 1, ToHours: 48})
	if kind.Money {
		m.Event = "purchase"
	}
	switch {
	case kind.Distinct == experiment.DistinctProperty:
		m.Property = pick(w, "device", "page", "city")
	case kind.Quantile:
		m.Quantile, m.Window, m.Observed = pick(w, 0.5, 0.7), nil, true
	case kind.LaterWindow:
		m.Window = &experiment.Window{FromHours: 12, ToHours: 36}
	case kind.Steps:
		m.Steps, m.Window = pick(w, &experiment.Steps{"visit", "rounds"}, &experiment.Steps{"purchase"}), pick(w, nil, &experiment.Window{ToHours: 40})
	}
	if kind.Additive {
		if m.Per = pick(w, "", "", "visit", m.Event); m.Per == "" || m.Per == m.Event && kind.Kind == experiment.MetricCount {
			m.Per, m.BaselineDays = "", pick(w, 0, 2)
		}
		if m.Cap = pick(w, nil, nil, nil, new(2.5), new(600.0)); m.Cap == nil {
			m.CapQuantile = pick(w, 0, 0, 0.83)
		}
	}
	return m
}

func (w *world) changeWeights() {
	w.definition.Treatments[1].Weight++
	w.must(w.ReviseExperiment(w.t.Context(), w.definition, 0))
}

func (w *world) stop() { w.must(w.MoveExperiment(w.t.Context(), "button", experiment.StateStopped, 0)) }

// stampEventsSQL gives three quarters of a unit's events a creation stamp that is unrelated to their arrival.
const stampEventsSQL = `
UPDATE event SET created_at = $2::timestamptz + get_byte(uuid_send(id), 1) % 8 * interval '1 microsecond'
WHERE unit_key = $1 AND created_at IS NULL AND get_byte(uuid_send(id), 0) % 4 > 0`

// versionEventsSQL turns some of a unit's new purchases into versions of orders, and some into the copies that an earlier buyer keeps.
const versionEventsSQL = `
UPDATE event SET valid_from = $2::timestamptz + get_byte(uuid_send(id), 2) * interval '30 minutes',
	type = CASE WHEN get_byte(uuid_send(id), 3) % 8 = 0 THEN '(moved purchase)' ELSE type END,
	valid_until = CASE WHEN get_byte(uuid_send(id), 3) % 8 = 0 THEN $2::timestamptz + get_byte(uuid_send(id), 4) * interval '30 minutes' END
WHERE unit_key = $1 AND type = 'purchase' AND order_id = 'b' AND valid_from IS NULL AND get_byte(uuid_send(id), 3) % 4 < 3`

// simulate applies random actions. Their times are multiples of half an hour, so that ties and the edges of windows occur.
func (w *world) simulate(actions int) {
	ctx := w.t.Context()
	for i := range actions {
		if i == actions*2/3 {
			w.checkpoint = time.Now()
		}
		id := fmt.Sprint("u", w.random.IntN(60))
		switch n := w.random.IntN(60); {
		case n < 24:
			treatment := []string{"blue", "green"}[(int(id[len(id)-1])+pick(w, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1))%2]
			w.must(w.ImportAssignments(ctx, experiment.AssignmentImport{
				Experiment: pick(w, "button", "button", "button", "banner"), UnitType: "user", Exposed: n > 1,
				Rows: []experiment.ImportedAssignment{{Unit: unit(id), Treatment: treatment, At: w.randomTime(120)}},
			}))
		case n == 24:
			w.must(nil, w.ExcludeUnit(ctx, unit(id), "staff"))
		case n == 25:
			w.must(nil, w.IncludeUnit(ctx, unit(id)))
		case n == 26:
			w.must(w.ForgetUnit(ctx, unit(id)))
		case n == 27 && len(w.events) > 0:
			w.must(nil, w.VoidEvent(ctx, pick(w, w.events...)))
		case n < 30 && w.hasAliases:
			w.must(nil, w.Alias(ctx, unit(id), unit(fmt.Sprint("u", 60+w.random.IntN(4)))))
		case n < 33:
			w.must(w.pool.Exec(ctx, `
WITH named AS (INSERT INTO attribute_name VALUES ('city') ON CONFLICT DO NOTHING)
INSERT INTO unit_attribute VALUES ($1, $2, '{"city": "fed"}') ON CONFLICT DO NOTHING`, [16]byte(unit(id).Key()), w.randomTime(200)))
		default:
			events := make([]experiment.Event, 1+w.random.IntN(12))
			for i := range events {
				events[i] = w.randomEvent(id)
			}
			w.must(w.ImportEvents(ctx, events))
			w.must(w.pool.Exec(ctx, stampEventsSQL, [16]byte(unit(id).Key()), w.begin))
			w.must(w.pool.Exec(ctx, versionEventsSQL, [16]byte(unit(id).Key()), w.begin))
		}
	}
}

func (w *world) randomTime(halfHours int) time.Time {
	return w.begin.Add(time.Duration(w.random.IntN(halfHours)) * 30 * time.Minute)
}

func (w *world) randomEvent(id string) experiment.Event {
	at := pick(w, w.randomTime(200), w.randomTime(200), w.randomTime(200), w.randomTime(200), w.begin.Add(50*time.Hour), time.Now())
	e := newRoundsEvent(id, at, w.value())
	switch w.random.IntN(6) {
	case 0, 1:
		e = newOrder(id, pick(w, "", "", "a", "b"), at, int64(w.random.IntN(1000)-200)*w.amount*pick[int64](w, 0, 1, 1, 1, 1, 1))
		e.Currency, e.Value = pick(w, "EUR", "EUR", "EUR", "USD"), pick(w, nil, new(w.value()))
		e.Discounts = pick(w, nil, new(*e.ItemsTotal/10))
	case 2, 3:
		e = experiment.Event{Unit: unit(id), Type: pick(w, "visit", "visit", "rounds", experiment.EventSession), OccurredAt: at}
	}
	for i := range e.ID {
		e.ID[i] = byte(w.random.Uint32())
	}
	text := experiment.StringValue
	e.Sender, e.Properties = experiment.Sender(1+w.random.IntN(3)), pick(w, nil,
		map[string]experiment.Value{"device": text(pick(w, "it's $1", "it's $1", "Zürich", "apple", "", `"\`))},
		map[string]experiment.Value{
			"page": pick(w, experiment.IntValue(4), experiment.FloatValue(4), text("4"), experiment.BoolValue(true), experiment.FloatValue(1e21)),
			"city": text(fmt.Sprint("city ", w.random.IntN(40))),
		})
	w.events = append(w.events, e.ID)
	return e
}
