package outbox

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/pipeline"
)

// gauges is the Prometheus collector for the sinks that this node delivers to.
type gauges struct {
	sinks func() []pipeline.Status

	seconds, rows, backlog, maxBacklog, failing *prometheus.Desc
}

func newGauges(sinks func() []pipeline.Status) gauges {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc("xpd_sink_"+name, help, []string{"sink"}, nil)
	}
	return gauges{
		sinks:      sinks,
		seconds:    desc("lag_seconds", "Age of the oldest change that a sink has not received."),
		rows:       desc("lag_rows", "Number of changes that a sink has not received."),
		backlog:    desc("backlog_bytes", "Size of the undelivered changes that PostgreSQL keeps for a sink."),
		maxBacklog: desc("max_backlog_bytes", "Backlog size above which xpd drops a sink's backlog and backfills the sink again."),
		failing:    desc("failing", "1 if the last batch for a sink failed, otherwise 0."),
	}
}

func (g gauges) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{g.seconds, g.rows, g.backlog, g.maxBacklog, g.failing} {
		ch <- d
	}
}

func (g gauges) Collect(ch chan<- prometheus.Metric) {
	for _, s := range g.sinks() {
		for d, v := range map[*prometheus.Desc]float64{
			g.seconds: s.LagSeconds, g.rows: float64(s.LagRows), g.backlog: float64(s.Backlog), g.maxBacklog: float64(s.MaxBacklog), g.failing: float64(min(1, len(s.Error))),
		} {
			ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, s.Name)
		}
	}
}
