package simulation

import (
	"encoding/json"
	"math"
	"slices"
	"sync"
	"time"
)

// sample is the latency of one successful request.
type sample struct {
	kind kind
	due  time.Time     // when the request was scheduled to be sent
	took time.Duration // measured from the scheduled time, not from the send time
}

// window is a time interval.
type window struct{ from, to time.Time }

// overlaps reports whether the request of s was in flight during w.
func (w window) overlaps(s sample) bool {
	return s.due.Before(w.to) && s.due.Add(s.took).After(w.from)
}

// recorder keeps every sample, because the fault windows are known only afterwards. A few minutes of load need only a
// few megabytes.
type recorder struct {
	mu      sync.Mutex
	samples []sample
}

func (r *recorder) add(s sample) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.samples = append(r.samples, s)
}

// split summarizes the samples of the given kinds in two groups. The result during covers the samples that overlap one of the
// faults. The result outside covers the other samples that were scheduled at or after warmUpEnd.
func (r *recorder) split(warmUpEnd time.Time, faults []window, kinds ...kind) (outside, during Latency) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var outsideFaults, duringFaults []time.Duration
	for _, s := range r.samples {
		switch {
		case !slices.Contains(kinds, s.kind):
		case slices.ContainsFunc(faults, func(w window) bool { return w.overlaps(s) }):
			duringFaults = append(duringFaults, s.took)
		case !s.due.Before(warmUpEnd):
			outsideFaults = append(outsideFaults, s.took)
		}
	}
	return Summarise(outsideFaults), Summarise(duringFaults)
}

// Latency summarizes request latencies, measured from the scheduled time of each request.
type Latency struct {
	Count int    `json:"count"`
	P50   Millis `json:"p50_ms"`
	P99   Millis `json:"p99_ms"`
	P999  Millis `json:"p999_ms"`
	Max   Millis `json:"max_ms"`
}

// Millis is a duration that is encoded in JSON as milliseconds.
type Millis time.Duration

// MarshalJSON encodes m as milliseconds, with microsecond precision.
func (m Millis) MarshalJSON() ([]byte, error) {
	return json.Marshal(float64(time.Duration(m).Microseconds()) / 1000)
}

// Summarise returns the percentiles of took, which it sorts in place.
func Summarise(took []time.Duration) Latency {
	slices.Sort(took)
	return Latency{
		Count: len(took),
		P50:   Millis(quantile(took, 0.5)), P99: Millis(quantile(took, 0.99)),
		P999: Millis(quantile(took, 0.999)), Max: Millis(quantile(took, 1)),
	}
}

// quantile returns the p-quantile of sorted by the nearest-rank method, or 0 if sorted is empty.
func quantile(sorted []time.Duration, p float64) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	const rounding = 1e-9 // in floating point, 0.999 × 1000 is slightly more than 999
	rank := int(math.Ceil(p*float64(len(sorted)) - rounding))
	return sorted[max(rank, 1)-1]
}
