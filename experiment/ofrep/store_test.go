package ofrep_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// memStore decides from definitions like the real store, and keeps its assignments in memory.
type memStore struct {
	definitions *experiment.Snapshot
	forced      map[experiment.Unit][]experiment.Forced

	mu               sync.Mutex
	failure          error // If set, every decision fails with this error.
	loseNextExposure bool
	assigned         map[experiment.Unit][]experiment.Assignment
	asked            []experiment.Question
	exposed          chan string // One line per recorded exposure.
}

func (m *memStore) Definitions(context.Context) (*experiment.Snapshot, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.definitions, nil
}

func (m *memStore) Decide(_ context.Context, q experiment.Question) (experiment.Answer, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failure != nil {
		return experiment.Answer{}, m.failure
	}
	m.asked = append(m.asked, q)
	decisions, fresh := m.definitions.Decide(q, experiment.Known{Assignments: m.assigned[q.Unit], Forced: m.forced[q.Unit]}, time.Unix(100, 0))
	m.assigned[q.Unit] = append(m.assigned[q.Unit], fresh...)
	return m.definitions.Respond(q, experiment.Known{}, decisions, time.Unix(100, 0)), nil
}

func (m *memStore) Expose(_ context.Context, u experiment.Unit, reqs []experiment.ExposureRequest) ([]experiment.ExposureResult, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.loseNextExposure {
		m.loseNextExposure = false
		return nil, context.DeadlineExceeded
	}
	for _, r := range reqs {
		m.exposed <- u.Type + " " + u.ID + " saw " + r.Experiment
	}
	return make([]experiment.ExposureResult, len(reqs)), nil
}

// values holds the values of a treatment, by name.
type values = map[string]experiment.Value

// defineExperiment returns an experiment with up to two treatments, named "on" and "off". It assigns every unit of its
// layer to "on".
func defineExperiment(key, layer string, state experiment.State, first values, others ...values) experiment.Experiment {
	e := experiment.Experiment{State: state, Version: 3}
	e.Key, e.Layer, e.Slots = key, layer, []experiment.SlotRange{{From: 0, To: experiment.SlotCount}}
	for i, v := range slices.Concat([]values{first}, others) {
		t := experiment.Treatment{Key: []string{"on", "off"}[i], No: int16(i + 1), Values: v}
		if i == 0 {
			t.Weight = 1
		}
		e.Treatments = append(e.Treatments, t)
	}
	if state != experiment.StateDraft {
		e.Run = &experiment.Run{No: 2, Salt: []byte(key)}
	}
	return e
}

// newStore returns a store with one flag of each kind.
func newStore(t *testing.T) *memStore {
	t.Helper()
	text, number, truth, part := experiment.StringValue("green"), experiment.IntValue(4), experiment.BoolValue(true), experiment.FloatValue(0.5)
	shipped := defineExperiment("shipped", "s", experiment.StateStopped, values{}, values{"old": experiment.IntValue(5), "stripes": truth})
	shipped.Outcome = experiment.Outcome{Ship: "off"}
	german := defineExperiment("german", "r", experiment.StateRunning, values{"greeting": experiment.StringValue("Hallo")})
	german.Eligible = "country is DE"
	all := []experiment.Experiment{
		defineExperiment("button", "a", experiment.StateRunning, values{"checkout.colour": text, "checkout.columns": number, "fast": truth, "share": part, "whole": experiment.FloatValue(2), "order": number}),
		defineExperiment("seats", "c", experiment.StateRunning, values{"seats": number}),
		defineExperiment("silent", "b", experiment.StateRunning, values{}, values{"loud": truth}),
		defineExperiment("soon", "d", experiment.StateDraft, values{"secret": truth}, values{"secret": experiment.BoolValue(false)}),
		defineExperiment("gone", "e", experiment.StateArchived, values{"ancient": truth}),
		defineExperiment("over", "f", experiment.StateStopped, values{"past": truth}),
		shipped, german,
		defineExperiment("zebra", "g", experiment.StateRunning, values{"stripes": number, "order": experiment.IntValue(7)}),
	}
	d := experiment.Definitions{
		Version: 1, Experiments: all, Trying: true,
		Domains: []experiment.Domain{{Key: experiment.EveryoneDomain, Values: values{"banner": experiment.StringValue("hello"), "loud": experiment.BoolValue(false)}}},
		Compile: func(string) (experiment.Rule, error) { return countryRule("DE"), nil },
	}
	for i := range all {
		all[i].ID = int32(i + 1)
		if all[i].Run != nil {
			all[i].Run.ID = int32(i + 1)
		}
		unitType := "user"
		if all[i].Key == "seats" {
			unitType = "company"
		}
		d.Layers = append(d.Layers, experiment.Layer{ID: int32(i + 1), Key: all[i].Layer, UnitType: unitType, Salt: []byte(all[i].Layer)})
	}
	definitions, err := d.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	return &memStore{
		definitions: definitions, assigned: map[experiment.Unit][]experiment.Assignment{}, exposed: make(chan string, 100),
		forced: map[experiment.Unit][]experiment.Forced{{Type: "user", ID: "tester"}: {{Experiment: 4, Treatment: "off"}}},
	}
}

// countryRule matches units whose attribute country has this value.
type countryRule string

func (c countryRule) Match(f experiment.Facts) (bool, error) {
	return f.Attributes["country"] == string(c), nil
}
