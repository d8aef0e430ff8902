// Package clienttest provides an in-memory fake of xpd for an application's unit tests. It needs no network and no
// database. It returns the treatments that the test configures, and lets the test inspect the exposures and events that
// the application reported.
//
// The fake serves only treatments, exposures, events and aliases. It uses xpd's real HTTP handlers, so it rejects the
// same requests as xpd. It does no bucketing: a unit gets only a treatment that the test has configured. A unit can be
// exposed only after it has requested its treatment.
//
// The fake also works with package local and its OpenFeature provider, which then forward every evaluation to the fake.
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

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/httpapi"
)

// Service is a fake xpd. It is also an http.Handler, for programs that need to connect over a network. It is safe for
// concurrent use.
type Service struct {
	routes http.Handler

	mu         sync.Mutex
	down       bool                                           // an outage is being simulated
	treatments map[string]map[client.Unit]experiment.Decision // by experiment; the zero Unit holds the default
	unitTypes  map[string]string                              // by experiment, if known
	exposed    map[exposure]time.Time                         // the time of the first exposure
	identities identities
	order      []string // the keys of treatments, in the order in which they were configured
	leases     leases
	events     []client.Event
	recorded   map[experiment.EventID]bool // the IDs in events, for deduplication

	flags         map[string]map[client.Unit]experiment.Value // by flag; the zero Unit holds the default
	flagUnitTypes map[string]string                           // by flag, if known
}

// exposure identifies a unit in an experiment. It is the key of both assignments and exposures.
type exposure struct {
	unit       client.Unit
	experiment string
}

// New returns a Service without any experiment.
func New() *Service {
	s := &Service{
		treatments: map[string]map[client.Unit]experiment.Decision{}, unitTypes: map[string]string{},
		exposed: map[exposure]time.Time{}, identities: newIdentities(), recorded: map[experiment.EventID]bool{},
		flags: map[string]map[client.Unit]experiment.Value{}, flagUnitTypes: map[string]string{},
		leases: leases{holders: map[string]holder{}, renewed: make(chan struct{})},
	}
	mux := http.NewServeMux()
	mux.Handle("/", httpapi.UnitHandler(store{s}))
	mux.HandleFunc("PUT /v1/leases/{id}", s.renewLease)
	s.routes = mux
	return s
}

// Client returns a client that calls s directly. It applies o, except for the fields HTTP, TLS and Token.
func (s *Service) Client(o client.Options) *client.Client {
	o.HTTP, o.TLS, o.Token = &http.Client{Transport: transport{s}}, nil, ""
	c, err := client.NewWith([]string{"http://localhost"}, o) // a loopback name lets the application call SetToken
	if err != nil {
		panic(fmt.Sprintf("clienttest: %v", err)) // the remaining options cannot be invalid
	}
	return c
}

// Assign configures the treatment that the given units get in an experiment. Without units, it sets the default for all
// units that have no treatment of their own. values holds the treatment's parameters. Assign panics if a parameter is not
// a string, bool, int, int64 or float64. If a client from package local is running, Assign waits up to about half a second,
// until that client knows the treatment.
func (s *Service) Assign(experimentKey, treatment string, values map[string]any, units ...client.Unit) {
	t := experiment.Decision{
		Experiment: experimentKey, Treatment: treatment, Reason: experiment.ReasonAssigned, Run: 1, Version: 1,
		Values: make(map[string]experiment.Value, len(values)),
	}
	for name, v := range values {
		t.Values[name] = toValue(v)
	}
	if len(units) == 0 {
		units = []client.Unit{{}}
	}
	defer s.awaitLeases()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.treatments[experimentKey] == nil {
		s.treatments[experimentKey], s.order = map[client.Unit]experiment.Decision{}, append(s.order, experimentKey)
	}
	for _, u := range units {
		s.treatments[experimentKey][u] = t
		s.unitTypes[experimentKey] = cmp.Or(s.unitTypes[experimentKey], u.Type)
	}
}

// SetUnitType sets an experiment's unit type, as the experiment's layer does in xpd. The default is the type of the
// first unit that is passed to Assign, or else of the first unit that requests a treatment. The OpenFeature provider
// requests the type user unless the type is known.
func (s *Service) SetUnitType(experimentKey, unitType string) {
	defer s.awaitLeases()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unitTypes[experimentKey] = unitType
}

func toValue(v any) experiment.Value {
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
	value, err := experiment.JSONValue(v)
	if err != nil {
		panic(fmt.Sprintf("clienttest: a treatment value cannot have type %T: use string, bool, int, int64, float64, a map, a slice or a struct: %v", v, err))
	}
	return value
}

// SetDown starts (true) or ends (false) a simulated outage, during which the clients from Client get connection errors.
func (s *Service) SetDown(down bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.down = down
}

// Exposed reports whether the application has recorded an exposure for u, or for an ID merged with u.
func (s *Service) Exposed(u client.Unit, experimentKey string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.exposedAt(exposure{u, experimentKey}).IsZero()
}

// Events returns the accepted events in order of arrival.
func (s *Service) Events() []client.Event {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.events)
}

// ServeHTTP serves xpd's API for treatments, exposures, events and aliases.
func (s *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.routes.ServeHTTP(w, r)
}

// transport delivers requests to a Service without a network.
type transport struct{ s *Service }

// RoundTrip implements http.RoundTripper.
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

// treatmentOf returns the decision for u in an experiment. Merged IDs share the treatment that was assigned first.
func (s *Service) treatmentOf(u client.Unit, experimentKey string) experiment.Decision {
	units, known := s.treatments[experimentKey]
	if !known {
		return experiment.Decision{Experiment: experimentKey, Reason: experiment.ReasonUnknownExperiment}
	}
	if u.Type != s.unitTypes[experimentKey] {
		return experiment.Decision{Experiment: experimentKey, Reason: experiment.ReasonWrongUnitType}
	}
	fallback, hasFallback := units[client.Unit{}]
	for _, id := range s.identities.aliasesOf(u, experimentKey) {
		t, ok := units[id]
		if _, wasAssigned := s.identities.assigned[exposure{id, experimentKey}]; wasAssigned && !ok {
			t, ok = fallback, hasFallback
		}
		if ok {
			return t
		}
	}
	if hasFallback {
		return fallback
	}
	return experiment.Decision{Experiment: experimentKey, Reason: experiment.ReasonTraffic}
}
