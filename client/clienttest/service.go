// Package clienttest is an xpd for the unit tests of a shop: in the memory of the test,
// without network and database. It gives the treatments that a test names, and shows what
// the shop has reported.
//
// It serves treatments, exposures, events and aliases only, by xpd's own routes, so it refuses
// what xpd refuses. It draws nothing: a unit that the test gave no treatment gets none, and
// only one that has asked for its treatment can be exposed to it.
package clienttest

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// Service is an http.Handler, too: for programs that ask over a network. It is safe for
// concurrent use.
type Service struct {
	routes http.Handler

	mu        sync.Mutex
	down      bool
	given     map[string]map[client.Unit]experiment.Decision // by experiment; the zero unit is every other
	unitTypes map[string]string                              // by experiment, once it is known
	exposed   map[exposure]time.Time
	people    people
	events    []client.Event
	recorded  map[experiment.EventID]bool
}

type exposure struct {
	unit       client.Unit
	experiment string
}

// New returns a Service without any experiment.
func New() *Service {
	s := &Service{
		given: map[string]map[client.Unit]experiment.Decision{}, unitTypes: map[string]string{},
		exposed: map[exposure]time.Time{}, people: newPeople(), recorded: map[experiment.EventID]bool{},
	}
	s.routes = api.UnitHandler(store{s})
	return s
}

// Client returns a client of s alone, set up as o says, but for its way to the service.
func (s *Service) Client(o client.Options) *client.Client {
	o.HTTP, o.TLS, o.Token = &http.Client{Transport: transport{s}}, nil, ""
	c, err := client.NewWith([]string{"http://xpd.test"}, o)
	if err != nil {
		panic(fmt.Sprintf("clienttest: %v", err)) // nothing in o can be wrong now
	}
	return c
}

// Assign gives units a treatment of an experiment, with values that are strings, bools,
// ints or floats; without units, it gives it to every one that has none of its own. It
// panics if a value is anything else.
func (s *Service) Assign(experimentKey, treatment string, values map[string]any, units ...client.Unit) {
	t := experiment.Decision{
		Experiment: experimentKey, Treatment: treatment, Reason: experiment.ReasonAssigned, Run: 1, Version: 1,
		Values: make(map[string]experiment.Value, len(values)),
	}
	for name, v := range values {
		t.Values[name] = value(v)
	}
	if len(units) == 0 {
		units = []client.Unit{{}}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.given[experimentKey] == nil {
		s.given[experimentKey] = map[client.Unit]experiment.Decision{}
	}
	for _, u := range units {
		s.given[experimentKey][u] = t
		s.unitTypes[experimentKey] = cmp.Or(s.unitTypes[experimentKey], u.Type)
	}
}

// SetUnitType says of which type the units of an experiment are, as its layer does. Without that
// it is the type of the first unit that Assign names, or else of the first that asks.
func (s *Service) SetUnitType(experimentKey, unitType string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unitTypes[experimentKey] = unitType
}

func value(v any) experiment.Value {
	switch x := v.(type) {
	case string:
		return experiment.StringValue(x)
	case bool:
		return experiment.BoolValue(x)
	case int:
		return experiment.IntValue(int64(x))
	case int64:
		return experiment.IntValue(x)
	case float64:
		return experiment.FloatValue(x)
	}
	panic(fmt.Sprintf("clienttest: no treatment has a value of type %T", v))
}

// SetDown makes every node refuse connections, or has them back.
func (s *Service) SetDown(down bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.down = down
}

// Exposed reports whether the shop confirmed that u, or the person whose id it is, saw its
// treatment.
func (s *Service) Exposed(u client.Unit, experimentKey string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.exposedAt(exposure{u, experimentKey}).IsZero()
}

// Events returns the events that were accepted, in their order.
func (s *Service) Events() []client.Event {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.events)
}

// ServeHTTP answers as an xpd does.
func (s *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.routes.ServeHTTP(w, r)
}

// transport passes requests on without a network.
type transport struct{ s *Service }

// RoundTrip returns the answer of the service.
func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	t.s.mu.Lock()
	down := t.s.down
	t.s.mu.Unlock()
	if down {
		return nil, errors.New("connection refused")
	}
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	w := httptest.NewRecorder()
	t.s.ServeHTTP(w, r)
	return w.Result(), nil
}

// treatmentOf returns what u gets from an experiment.
func (s *Service) treatmentOf(u client.Unit, experimentKey string) experiment.Decision {
	units, known := s.given[experimentKey]
	if !known {
		return experiment.Decision{Experiment: experimentKey, Reason: experiment.ReasonUnknownExperiment}
	}
	if u.Type != s.unitTypes[experimentKey] {
		return experiment.Decision{Experiment: experimentKey, Reason: experiment.ReasonWrongUnitType}
	}
	every, some := units[client.Unit{}]
	for _, id := range s.people.ids(u, experimentKey) {
		t, ok := units[id]
		if _, had := s.people.had[exposure{id, experimentKey}]; had && !ok {
			t, ok = every, some
		}
		if ok {
			return t
		}
	}
	if some {
		return every
	}
	return experiment.Decision{Experiment: experimentKey, Reason: experiment.ReasonTraffic}
}
