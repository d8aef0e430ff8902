package client

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment/wire"
)

// Treatment is the treatment that a unit gets from one experiment. Read its parameters with StringOr and similar methods.
type Treatment = wire.Decision

// Treatments returns the unit's treatments in the named experiments, or in all experiments that apply to the unit if
// none is named. New assignments are stored durably before Treatments returns. If [Options.KeepTreatments] is set, the
// result may come from the cache.
func (c *Client) Treatments(ctx context.Context, u Unit, experiments ...string) (treatments []Treatment, _ error) {
	defer func() { cacheRuns(c.exposures, u, treatments) }()
	key := treatmentsKey{u, strings.Join(experiments, "\x00")}
	cached, ok := c.treatments.get(key)
	if ok && time.Since(cached.at) < c.treatmentTTL {
		return cached.clone(), nil
	}
	in := Question{Unit: u, Experiments: experiments}
	var out wire.TreatmentsResponse
	err := c.do(ctx, call{method: http.MethodPost, path: "/v1/treatments", in: in, hedgeable: true}, &out)
	if ok && errors.Is(err, ErrUnavailable) {
		return cached.clone(), nil
	}
	if slices.ContainsFunc(out.Treatments, func(t Treatment) bool { return t.Reason.IsUnknown() }) {
		return cached.fillUnknown(out.Treatments), err
	}
	if err == nil && c.treatmentTTL > 0 {
		c.treatments.put(key, cachedTreatments{out.Treatments, time.Now()})
		return cachedTreatments{treatments: out.Treatments}.clone(), nil
	}
	return out.Treatments, err
}

// Treatment returns the unit's treatment in one experiment. The result is usable even if there is an error: StringOr
// and similar methods then return their defaults.
func (c *Client) Treatment(ctx context.Context, u Unit, experiment string) (Treatment, error) {
	treatments, err := c.Treatments(ctx, u, experiment)
	if err != nil || len(treatments) == 0 {
		return Treatment{Experiment: experiment}, err
	}
	return treatments[0], nil
}

type treatmentsKey struct {
	unit        Unit
	experiments string // the requested experiment keys, joined by NUL bytes; empty for all experiments
}

// cachedTreatments holds a node's response and the time at which the response arrived.
type cachedTreatments struct {
	treatments []Treatment
	at         time.Time
}

// fillUnknown replaces the unknown treatments of a partial response with cached treatments, in place.
func (k cachedTreatments) fillUnknown(partial []Treatment) []Treatment {
	for _, t := range k.clone() {
		if i := slices.IndexFunc(partial, func(p Treatment) bool { return p.Experiment == t.Experiment && p.Reason.IsUnknown() }); i >= 0 {
			partial[i] = t
		}
	}
	return partial
}

// clone returns a copy of the treatments that the caller may modify.
func (k cachedTreatments) clone() []Treatment {
	out := slices.Clone(k.treatments)
	for i := range out {
		out[i].Values = maps.Clone(out[i].Values)
	}
	return out
}
