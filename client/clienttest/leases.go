package clienttest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// leases tracks the clients that use local evaluation. Their leases hold no layers, so the clients send every request to
// the Service. They need the definitions only to look up flags and unit types.
type leases struct {
	definitions *experiment.Portable
	version     int64
	holders     map[string]holder // by the path of the lease
	renewed     chan struct{}     // closed and replaced after each renewal
}

type holder struct {
	version   int64 // of the definitions that the client uses
	expiresAt time.Time
}

// renewLease serves PUT /v1/leases/{id}.
func (s *Service) renewLease(w http.ResponseWriter, r *http.Request) {
	var in experiment.Renewal
	if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	s.mu.Lock()
	s.updateDefinitions()
	g := experiment.Grant{Now: time.Now(), Version: s.leases.version, Cursor: "none"}
	if in.Version != g.Version {
		g.Definitions = s.leases.definitions
	}
	s.leases.holders[r.URL.Path] = holder{in.Version, g.Now.Add(time.Duration(in.Seconds * float64(time.Second)))}
	if in.End {
		delete(s.leases.holders, r.URL.Path)
	}
	close(s.leases.renewed)
	s.leases.renewed = make(chan struct{})
	s.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(g) // the client retries
}

// updateDefinitions describes the configured experiments, each in its own layer. The caller must hold s.mu.
func (s *Service) updateDefinitions() {
	p := &experiment.Portable{Flags: s.describeFlags()}
	var id int32
	for _, key := range s.order {
		id++
		values := map[string]map[string]experiment.Value{} // by treatment
		for _, d := range s.treatments[key] {
			if values[d.Treatment] == nil {
				values[d.Treatment] = map[string]experiment.Value{}
			}
			for name, v := range d.Values {
				// If units get different values from one treatment, any rule that chooses the same value each time will do.
				if old, ok := values[d.Treatment][name]; !ok || fmt.Sprint(v.Any()) < fmt.Sprint(old.Any()) {
					values[d.Treatment][name] = v
				}
			}
		}
		e := experiment.PortableExperiment{
			ID: id, Key: key, Layer: key, Version: 1, State: experiment.StateRunning, Run: &experiment.PortableRun{ID: id, No: 1},
		}
		var no int16
		for _, name := range slices.Sorted(maps.Keys(values)) {
			no++
			e.Treatments = append(e.Treatments, experiment.PortableTreatment{No: no, Key: name, Weight: 1, Values: values[name]})
		}
		p.Layers = append(p.Layers, experiment.PortableLayer{ID: id, Key: key, UnitType: cmp.Or(s.unitTypes[key], "user")})
		p.Experiments = append(p.Experiments, e)
	}
	if !reflect.DeepEqual(p, s.leases.definitions) {
		s.leases.definitions, s.leases.version = p, s.leases.version+1
	}
}

// awaitLeases returns once every client with a lease uses the current definitions, as an edit in xpd does. It does not wait
// during a simulated outage.
func (s *Service) awaitLeases() {
	for {
		s.mu.Lock()
		s.updateDefinitions()
		var wait time.Duration
		for _, h := range s.leases.holders {
			if h.version != s.leases.version && !s.down {
				wait = max(wait, time.Until(h.expiresAt))
			}
		}
		renewed := s.leases.renewed
		s.mu.Unlock()
		if wait == 0 {
			return
		}
		select {
		case <-renewed:
		case <-time.After(wait):
		}
	}
}
