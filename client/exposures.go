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
	exposureTTL              = 10 * time.Minute // how long an exposure is cached: about the length of a user's visit
)

// Exposure is the result of confirming one exposure.
type Exposure = wire.Exposure

type exposureKey struct {
	unit       Unit
	experiment string
}

// exposureRun identifies the assignment to which an exposure belongs. Its epoch changes with every erasure, because a unit that
// returns after its erasure gets a new assignment in the same run.
type exposureRun struct {
	no    int
	epoch int32
}

func exposureRunOf(t Treatment) exposureRun { return exposureRun{t.Run, t.ExposureEpoch} }

// queuedExposure is an exposure that a Recorder has recently queued.
type queuedExposure struct {
	run exposureRun
	at  int64 // in microseconds since 1970
}

// cachedExposure is the cached run and exposure time of a unit in one experiment.
type cachedExposure struct {
	run          exposureRun
	at           time.Time // the first exposure in this run, or zero if unknown
	runConfirmed bool      // a response with treatments has confirmed the run since the last call of Expose
}

// cacheRuns records the run of each treatment that was assigned to u, and marks that run as confirmed. A different run
// invalidates the cached exposure.
func cacheRuns(cache *ttlCache[exposureKey, cachedExposure], u Unit, treatments []Treatment) {
	for _, t := range treatments {
		if t.Reason != experiment.ReasonAssigned {
			continue
		}
		key, run, same := exposureKey{u, t.Experiment}, exposureRunOf(t), false
		cache.update(key, func(k *cachedExposure) { same, k.runConfirmed = k.run == run, k.run == run })
		if !same {
			cache.put(key, cachedExposure{run: run, runConfirmed: true})
		}
	}
}

// Expose records that the unit saw its treatments of the named experiments at the given time, or now if at is zero.
//
// Only the earliest exposure in a run counts. Expose therefore serves a later exposure from its cache if the client
// has received a treatment of the same run since the previous call. See Options.Exposures. Use Recorder.Expose to
// record exposures without waiting and without losing them during an outage.
func (c *Client) Expose(ctx context.Context, u Unit, at time.Time, experiments ...string) ([]Exposure, error) {
	known, uncached, runs := lookUpExposures(c.exposures, u, at, experiments)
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
	exposures := append(known, out.Exposures...)
	slices.SortStableFunc(exposures, func(a, b Exposure) int {
		return slices.Index(experiments, a.Experiment) - slices.Index(experiments, b.Experiment)
	})
	return exposures, c.strictError(nil, exposures)
}

// lookUpExposures splits experiments, without duplicates, into the cached exposures and the uncached experiments, which
// need a request. For each uncached experiment, runs has the cached run, or zero if the run is unknown. It clears runConfirmed
// in each entry that it reads, so the entry is used again only after another response has confirmed the run.
func lookUpExposures(
	cache *ttlCache[exposureKey, cachedExposure], u Unit, at time.Time, experiments []string,
) (known []Exposure, uncached []string, runs map[string]exposureRun) {
	runs = map[string]exposureRun{}
	for i, key := range experiments {
		if slices.Contains(experiments[:i], key) {
			continue
		}
		var cached cachedExposure
		cache.update(exposureKey{u, key}, func(k *cachedExposure) { cached, k.runConfirmed = *k, false })
		if cached.runConfirmed && !cached.at.IsZero() && (at.IsZero() || !at.Before(cached.at)) {
			known = append(known, Exposure{Experiment: key, Result: experiment.ExposureAlready, ExposedAt: &cached.at})
			continue
		}
		uncached, runs[key] = append(uncached, key), cached.run
	}
	return known, uncached, runs
}
