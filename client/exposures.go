package client

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

const (
	rememberExposures = 50_000
	rememberFor       = 10 * time.Minute // a visit
)

// Exposure is the outcome of confirming one exposure. ExposedAt is when the unit
// was first exposed, nil if it never was.
type Exposure struct {
	Experiment string                     `json:"experiment"`
	Result     experiment.ExposureOutcome `json:"result"`
	ExposedAt  *time.Time                 `json:"exposed_at"`
}

type exposureKey struct {
	unit       Unit
	experiment string
}

// knownExposure is what a Client has heard of a unit in an experiment.
type knownExposure struct {
	run   int
	at    time.Time // when it was first exposed in that run; zero: not that this client knows
	fresh bool      // the run was told since the latest Expose, so it is the one that the page shows
}

// sighting is what POST /v1/exposures takes.
type sighting struct {
	Unit        Unit      `json:"unit"`
	Experiments []string  `json:"experiments"`
	At          time.Time `json:"exposed_at,omitzero"`
	SentAt      time.Time `json:"sent_at,omitzero"`
}

// noteRuns remembers of which runs the treatments of u are.
func noteRuns(in *recent[exposureKey, knownExposure], u Unit, treatments []Treatment) {
	for _, t := range treatments {
		if t.Reason != experiment.ReasonAssigned {
			continue
		}
		key, same := exposureKey{u, t.Experiment}, false
		in.change(key, func(k *knownExposure) { same, k.fresh = k.run == t.Run, k.run == t.Run })
		if !same {
			in.put(key, knownExposure{run: t.Run, fresh: true})
		}
	}
}

// Expose confirms that the unit saw its treatments of the named experiments at
// the given time, or now if at is zero. The first confirmation of a run stands, so one that was
// made a while ago is answered from memory if this client has just been told of the same run: see
// Options.Exposures. A page that must neither wait nor lose it uses Recorder.Expose.
func (c *Client) Expose(ctx context.Context, u Unit, at time.Time, experiments ...string) ([]Exposure, error) {
	known, ask, runs := exposedBefore(c.exposures, u, experiments)
	if len(ask) == 0 && len(known) > 0 {
		return known, nil
	}
	in := sighting{Unit: u, Experiments: ask, At: at}
	var out struct {
		Exposures []Exposure `json:"exposures"`
	}
	if err := c.do(ctx, call{method: http.MethodPost, path: "/v1/exposures", in: in, races: true}, &out); err != nil {
		return nil, err
	}
	for _, e := range out.Exposures {
		c.exposures.change(exposureKey{u, e.Experiment}, func(k *knownExposure) {
			if e.ExposedAt != nil && k.run == runs[e.Experiment] { // no other was told meanwhile
				k.at = *e.ExposedAt
			}
		})
	}
	all := append(known, out.Exposures...)
	slices.SortStableFunc(all, func(a, b Exposure) int {
		return slices.Index(experiments, a.Experiment) - slices.Index(experiments, b.Experiment)
	})
	return all, c.strictError(nil, all)
}

// exposedBefore returns the exposures that are known, each once, and the experiments of
// the others with their runs, as far as those are known.
func exposedBefore(by *recent[exposureKey, knownExposure], u Unit, experiments []string) (known []Exposure, ask []string, runs map[string]int) {
	runs = map[string]int{}
	for i, key := range experiments {
		if slices.Contains(experiments[:i], key) {
			continue
		}
		var had knownExposure
		by.change(exposureKey{u, key}, func(k *knownExposure) { had, k.fresh = *k, false })
		if had.fresh && !had.at.IsZero() {
			known = append(known, Exposure{Experiment: key, Result: experiment.ExposureAlready, ExposedAt: &had.at})
			continue
		}
		ask, runs[key] = append(ask, key), had.run
	}
	return known, ask, runs
}
