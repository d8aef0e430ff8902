package ofrep_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// memStore answers from definitions as the real store does, and keeps in memory what it draws.
type memStore struct {
	definitions *experiment.Snapshot
	forced      map[experiment.Unit][]experiment.Forced

	mu       sync.Mutex
	failure  error // of each decision
	lose     bool  // the next exposure
	assigned map[experiment.Unit][]experiment.Assignment
	asked    []experiment.Question
	exposed  chan string // a line each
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
	return m.definitions.Answer(q.Unit, decisions), nil
}

func (m *memStore) Expose(_ context.Context, u experiment.Unit, reqs []experiment.ExposureRequest) ([]experiment.ExposureResult, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lose {
		m.lose = false
		return nil, context.DeadlineExceeded
	}
	for _, r := range reqs {
		m.exposed <- u.Type + " " + u.ID + " saw " + r.Experiment
	}
	return make([]experiment.ExposureResult, len(reqs)), nil
}

// values of a treatment, by name.
type values = map[string]experiment.Value

// define returns an experiment that treats everybody in its layer with the first of its treatments,
// which are called on, off and so on.
func define(key, layer string, state experiment.State, first values, others ...values) experiment.Experiment {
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

// newStore has a flag of each sort.
func newStore(t *testing.T) *memStore {
	t.Helper()
	text, number, truth, part := experiment.StringValue("green"), experiment.IntValue(4), experiment.BoolValue(true), experiment.FloatValue(0.5)
	shipped := define("shipped", "s", experiment.StateStopped, values{}, values{"old": experiment.IntValue(5), "stripes": truth})
	shipped.Outcome = experiment.Outcome{Ship: "off"}
	german := define("german", "r", experiment.StateRunning, values{"greeting": experiment.StringValue("Hallo")})
	german.Eligible = "country is DE"
	all := []experiment.Experiment{
		define("button", "a", experiment.StateRunning, values{"checkout.colour": text, "checkout.columns": number, "fast": truth, "share": part, "whole": experiment.FloatValue(2), "order": number}),
		define("seats", "c", experiment.StateRunning, values{"seats": number}),
		define("silent", "b", experiment.StateRunning, values{}, values{"loud": truth}),
		define("soon", "d", experiment.StateDraft, values{"secret": truth}, values{"secret": experiment.BoolValue(false)}),
		define("gone", "e", experiment.StateArchived, values{"ancient": truth}),
		define("over", "f", experiment.StateStopped, values{"past": truth}),
		shipped, german,
		define("zebra", "g", experiment.StateRunning, values{"stripes": number, "order": experiment.IntValue(7)}),
	}
	d := experiment.Definitions{
		Version: 1, Experiments: all, Trying: true,
		Domains: []experiment.Domain{{Key: experiment.EveryoneDomain, Values: values{"banner": experiment.StringValue("hello"), "loud": experiment.BoolValue(false)}}},
		Compile: func(string) (experiment.Rule, error) { return country("DE"), nil },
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

// country is a rule that matches people from there.
type country string

func (c country) Match(f experiment.Facts) (bool, error) {
	return f.Attributes["country"] == string(c), nil
}
