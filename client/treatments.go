package client

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// Treatment is what a unit gets from one experiment. Treatment and Values are
// empty unless it is assigned, forced or shipped: see Reason.
type Treatment struct {
	Experiment string                      `json:"experiment"`
	Treatment  string                      `json:"treatment"`
	Values     map[string]experiment.Value `json:"values"`
	Reason     experiment.Reason           `json:"reason"`
	Detail     string                      `json:"detail"` // why a rule failed
	Run        int                         `json:"run"`
	Version    int64                       `json:"version"`
}

// Treatments returns what the unit gets from the named experiments, or from all
// that apply to it. The answer is durable.
func (c *Client) Treatments(ctx context.Context, u Unit, experiments ...string) (all []Treatment, _ error) {
	defer func() { noteRuns(c.exposures, u, all) }()
	key := treatmentsKey{u, strings.Join(experiments, "\x00")}
	had, ok := c.treatments.get(key)
	if ok && time.Since(had.at) < c.keep {
		return had.copy(), nil
	}
	in := struct {
		Unit        Unit     `json:"unit"`
		Experiments []string `json:"experiments,omitempty"`
	}{u, experiments}
	var out struct {
		Treatments []Treatment `json:"treatments"`
	}
	err := c.do(ctx, call{method: http.MethodPost, path: "/v1/treatments", in: in, races: true}, &out)
	if ok && errors.Is(err, ErrUnavailable) {
		return had.copy(), nil
	}
	if err == nil && c.keep > 0 {
		c.treatments.put(key, keptTreatments{out.Treatments, time.Now()})
		return keptTreatments{of: out.Treatments}.copy(), nil
	}
	return out.Treatments, err
}

// Treatment returns what the unit gets from one experiment. It can be used beside an error,
// too: then StringOr and the like return their defaults.
func (c *Client) Treatment(ctx context.Context, u Unit, experiment string) (Treatment, error) {
	all, err := c.Treatments(ctx, u, experiment)
	if err != nil || len(all) == 0 {
		return Treatment{Experiment: experiment}, err
	}
	return all[0], nil
}

type treatmentsKey struct {
	unit        Unit
	experiments string
}

type keptTreatments struct {
	of []Treatment
	at time.Time
}

// copy returns treatments that their reader may change.
func (k keptTreatments) copy() []Treatment {
	out := slices.Clone(k.of)
	for i := range out {
		out[i].Values = maps.Clone(out[i].Values)
	}
	return out
}
