package loader

import "github.com/prometheus/client_golang/prometheus"

// figures are those of the node that runs the feeds. They are stored, and so go on on the next one.
type figures struct {
	runner               *Runner
	rows, lastData, fail *prometheus.Desc
}

func newFigures(r *Runner) figures {
	return figures{
		runner:   r,
		rows:     prometheus.NewDesc("xpd_feed_rows_total", "Rows of a feed that were stored or present, and lines that were rejected.", []string{"feed", "outcome"}, nil),
		lastData: prometheus.NewDesc("xpd_feed_last_data_timestamp_seconds", "When something new last came by a feed.", []string{"feed"}, nil),
		fail:     prometheus.NewDesc("xpd_feed_failures", "Runs of a feed that have failed in a row.", []string{"feed"}, nil),
	}
}

// Describe implements prometheus.Collector.
func (f figures) Describe(to chan<- *prometheus.Desc) {
	to <- f.rows
	to <- f.lastData
	to <- f.fail
}

// Collect implements prometheus.Collector.
func (f figures) Collect(to chan<- prometheus.Metric) {
	for _, e := range *f.runner.last.Load() {
		for outcome, n := range map[string]int64{"stored": e.Total.Rows, "present": e.Total.Present, "rejected": e.Total.Rejected} {
			to <- prometheus.MustNewConstMetric(f.rows, prometheus.CounterValue, float64(n), e.Name, outcome)
		}
		to <- prometheus.MustNewConstMetric(f.fail, prometheus.GaugeValue, float64(e.Failures), e.Name)
		if !e.LastData.IsZero() {
			to <- prometheus.MustNewConstMetric(f.lastData, prometheus.GaugeValue, float64(e.LastData.Unix()), e.Name)
		}
	}
}
