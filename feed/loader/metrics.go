package loader

import "github.com/prometheus/client_golang/prometheus"

// metrics exports the Prometheus metrics of feeds on the node that runs them. The values come from the database, so
// they continue after a failover.
type metrics struct {
	runner                   *Runner
	rows, lastData, failures *prometheus.Desc
}

func newMetrics(r *Runner) metrics {
	return metrics{
		runner: r,
		rows: prometheus.NewDesc("xpd_feed_rows_total", "Rows of a feed that were stored or already present, and lines that were rejected.",
			[]string{"feed", "outcome"}, nil),
		lastData: prometheus.NewDesc("xpd_feed_last_data_timestamp_seconds", "Unix time at which a feed last loaded new data.", []string{"feed"}, nil),
		failures: prometheus.NewDesc("xpd_feed_failures", "Number of consecutive failed runs of a feed.", []string{"feed"}, nil),
	}
}

// Describe implements prometheus.Collector.
func (f metrics) Describe(to chan<- *prometheus.Desc) {
	to <- f.rows
	to <- f.lastData
	to <- f.failures
}

// Collect implements prometheus.Collector.
func (f metrics) Collect(to chan<- prometheus.Metric) {
	for _, e := range *f.runner.last.Load() {
		for outcome, n := range map[string]int64{"stored": e.Total.Rows, "present": e.Total.Present, "rejected": e.Total.Rejected} {
			to <- prometheus.MustNewConstMetric(f.rows, prometheus.CounterValue, float64(n), e.Name, outcome)
		}
		to <- prometheus.MustNewConstMetric(f.failures, prometheus.GaugeValue, float64(e.Failures), e.Name)
		if !e.LastData.IsZero() {
			to <- prometheus.MustNewConstMetric(f.lastData, prometheus.GaugeValue, float64(e.LastData.Unix()), e.Name)
		}
	}
}
