package queries

import "testing"

// A peak of requests at about 40 ms indicates Nagle's algorithm and delayed ACKs. Each case is a latency histogram.
func TestDelayedAcks(t *testing.T) {
	t.Parallel()
	upper := []float64{0.005, 0.01, 0.025, 0.05, 0.1, 0.25}
	for name, tt := range map[string]struct {
		counts []uint64
		want   int
	}{
		"all requests take about 40 ms":    {[]uint64{0, 0, 2, 990, 3, 5}, 1},
		"a second peak at about 40 ms":     {[]uint64{9000, 40, 5, 300, 2, 0}, 1},
		"too few requests in the peak":     {[]uint64{9000, 40, 0, 60, 0, 0}, 0},
		"a service that is generally slow": {[]uint64{10, 200, 900, 2000, 700, 90}, 0},
		"the tail of a fast service":       {[]uint64{90000, 4000, 900, 300, 90, 20}, 0},
		"no requests":                      {nil, 0},
	} {
		if got := DelayedAcks([]Latency{{Route: "POST /v1/treatments", Upper: upper, Counts: tt.counts}}); len(got) != tt.want {
			t.Errorf("%s: unexpected findings: %+v", name, got)
		}
	}
	if got := DelayedAcks([]Latency{{Route: "GET /v1/node/report", Upper: upper, Counts: []uint64{0, 0, 2, 990, 3, 5}}}); len(got) > 0 {
		t.Errorf("a route without a request body has the findings %+v, want none", got)
	}
}
