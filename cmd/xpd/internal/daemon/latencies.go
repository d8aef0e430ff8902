package daemon

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/xpd-platform/xpd/tuning/queries"
)

// gatherLatencies returns this node's histograms of API request durations, by method and route.
func gatherLatencies(from prometheus.Gatherer) ([]queries.Latency, error) {
	families, err := from.Gather()
	if err != nil {
		return nil, err
	}
	byRoute := map[string]*queries.Latency{}
	var order []string
	for _, f := range families {
		if f.GetName() != "xpd_http_request_duration_seconds" {
			continue
		}
		for _, m := range f.GetMetric() {
			labels := map[string]string{}
			for _, l := range m.GetLabel() {
				labels[l.GetName()] = l.GetValue()
			}
			name := labels["method"] + " " + labels["route"]
			l, known := byRoute[name]
			if !known {
				l = &queries.Latency{Route: name}
				byRoute[name], order = l, append(order, name)
			}
			previousCumulative := uint64(0)
			// The gathered histogram omits the bucket for the requests above the highest bound.
			overflow := &dto.Bucket{UpperBound: new(math.Inf(1)), CumulativeCount: new(m.GetHistogram().GetSampleCount())}
			for i, b := range append(m.GetHistogram().GetBucket(), overflow) {
				if i == len(l.Counts) {
					l.Upper, l.Counts = append(l.Upper, b.GetUpperBound()), append(l.Counts, 0)
				}
				l.Counts[i] += b.GetCumulativeCount() - previousCumulative
				previousCumulative = b.GetCumulativeCount()
			}
		}
	}
	out := make([]queries.Latency, 0, len(order))
	for _, name := range order {
		out = append(out, *byRoute[name])
	}
	return out, nil
}
