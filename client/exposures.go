package client

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

const (
	defaultExposureCacheSize = 50_000
	exposureTTL              = 10 * time.Minute // about the length of a visit
)

// Exposure is the result of confirming one exposure.
type Exposure = wire.Exposure

type exposureKey struct {
	unit       Unit
	experiment string
}

// cachedExposure is what a Client knows about a unit's run and exposure in one experiment.
type cachedExposure struct {
	run   int
	at    time.Time // the first exposure in this run, or zero if unknown
	fresh bool      // a response has confirmed the run since the last Expose
}

// cacheRuns records the run of each treatment that was assigned to u. A different run invalidates the cached exposure.
func cacheRuns(cache *ttlCache[exposureKey, cachedExposure], u Unit, treatments []Treatment) {
	for _, t := range treatments {
		if t.Reason != experiment.ReasonAssigned {
			continue
		}
		key, same := exposureKey{u, t.Experiment}, false
		cache.update(key, func(k *cachedExposure) { same, k.fresh = k.run == t.Run, k.run == t.Run })
		if !same {
			cache.put(key, cachedExposure{run: t.Run, fresh: true})
		}
	}
}

// Expose records that the unit saw its treatments of the named experiments at the given time, or now if at is zero.
//
// Only the first exposure in a run counts. Expose therefore answers a repeated exposure from its cache if the client
// has received a treatment of the same run since the previous call. See Options.Exposures. Use Recorder.Expose to
// record exposures without waiting and without losing them during an outage.
func (c *Client) Expose(ctx context.Context, u Unit, at time.Time, experiments ...string) ([]Exposure, error) {
	known, uncached, runs := lookUpExposures(c.exposures, u, experiments)
	if len(uncached) == 0 && len(known) > 0 {
		return known, nil
	}
	in := wire.ExposuresRequest{Unit: u, Experiments: uncached, At: at}
	var out wire.ExposuresResponse
	if err := c.do(ctx, call{method: http.MethodPost, path: "/v1/exposures", in: in, hedgeable: true}, &out); err != nil {
		return nil, err
	}
	for _, e := range out.Exposures {
		c.exposures.update(exposureKey{u, e.Experiment}, func(k *cachedExposure) {
			if e.ExposedAt != nil && k.run == runs[e.Experiment] { // the run has not changed during the request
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

// lookUpExposures splits experiments, without duplicates, into the exposures that the cache can answer and the
// experiments that need a request. For the latter, runs has the cached run, or 0 if the run is unknown.
func lookUpExposures(cache *ttlCache[exposureKey, cachedExposure], u Unit, experiments []string) (known []Exposure, uncached []string, runs map[string]int) {
	runs = map[string]int{}
	for i, key := range experiments {
		if slices.Contains(experiments[:i], key) {
			continue
		}
		var had cachedExposure
		cache.update(exposureKey{u, key}, func(k *cachedExposure) { had, k.fresh = *k, false })
		if had.fresh && !had.at.IsZero() {
			known = append(known, Exposure{Experiment: key, Result: experiment.ExposureAlready, ExposedAt: &had.at})
			continue
		}
		uncached, runs[key] = append(uncached, key), had.run
	}
	return known, uncached, runs
}
