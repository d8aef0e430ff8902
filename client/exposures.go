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

// Expose confirms that the unit saw its treatments of the named experiments at
// the given time, or now if at is zero. The first confirmation stands, so one that was
// made a while ago is answered from memory: see Options.Exposures.
func (c *Client) Expose(ctx context.Context, u Unit, at time.Time, experiments ...string) ([]Exposure, error) {
	known, ask := exposedBefore(c.exposures, u, experiments)
	if len(ask) == 0 && len(known) > 0 {
		return known, nil
	}
	in := struct {
		Unit        Unit      `json:"unit"`
		Experiments []string  `json:"experiments"`
		ExposedAt   time.Time `json:"exposed_at,omitzero"`
	}{u, ask, at}
	var out struct {
		Exposures []Exposure `json:"exposures"`
	}
	if err := c.do(ctx, call{method: http.MethodPost, path: "/v1/exposures", in: in, races: true}, &out); err != nil {
		return nil, err
	}
	for _, e := range out.Exposures {
		if e.ExposedAt != nil {
			c.exposures.put(exposureKey{u, e.Experiment}, *e.ExposedAt)
		}
	}
	all := append(known, out.Exposures...)
	slices.SortStableFunc(all, func(a, b Exposure) int {
		return slices.Index(experiments, a.Experiment) - slices.Index(experiments, b.Experiment)
	})
	return all, c.strictError(nil, all)
}

// exposedBefore returns the exposures that are known, each once, and the experiments of
// the others.
func exposedBefore(by *recent[exposureKey, time.Time], u Unit, experiments []string) (known []Exposure, ask []string) {
	for i, key := range experiments {
		at, ok := by.get(exposureKey{u, key})
		switch {
		case !ok:
			ask = append(ask, key)
		case !slices.Contains(experiments[:i], key):
			known = append(known, Exposure{Experiment: key, Result: experiment.ExposureAlready, ExposedAt: &at})
		}
	}
	return known, ask
}
