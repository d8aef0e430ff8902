package throttle

import (
	"slices"
	"time"
)

// Buckets is the number of buckets in a Histogram.
const Buckets = 45

// upperBounds are the upper bounds of the buckets. Each bound is a third larger than the previous bound. Nodes exchange
// histograms, so the bounds must not change.
var upperBounds = func() [Buckets]time.Duration { //nolint:gochecknoglobals // a constant table
	var bounds [Buckets]time.Duration
	for i, d := 0, 100*time.Microsecond; i < len(bounds); i++ {
		bounds[i] = d
		d += d / 3
	}
	return bounds
}()

// BucketOf returns the index of the bucket for a latency. The last bucket also takes all longer latencies.
func BucketOf(latency time.Duration) int {
	i, _ := slices.BinarySearch(upperBounds[:], latency)
	return min(i, Buckets-1)
}

// Histogram counts requests by latency.
type Histogram [Buckets]int

// Add adds counts, which holds the first buckets of another histogram.
func (h *Histogram) Add(counts []int) {
	for i, n := range counts[:min(len(counts), Buckets)] {
		h[i] += n
	}
}

// Trim returns the counts without the empty buckets at the end.
func (h *Histogram) Trim() []int {
	end := Buckets
	for end > 0 && h[end-1] == 0 {
		end--
	}
	return slices.Clone(h[:end])
}

// Count returns the number of requests.
func (h *Histogram) Count() int { return h.countAbove(0) }

// countAbove returns the number of requests in the buckets whose upper bound exceeds latency.
func (h *Histogram) countAbove(latency time.Duration) int {
	count := 0
	for i, n := range h {
		if upperBounds[i] > latency {
			count += n
		}
	}
	return count
}

// Percentile returns an upper bound of the p-th percentile, or 0 if the histogram is empty.
func (h *Histogram) Percentile(p int) time.Duration {
	total, below := h.Count(), 0
	for i, n := range h {
		if below += n; below > 0 && below*100 >= total*p {
			return upperBounds[i]
		}
	}
	return 0
}
