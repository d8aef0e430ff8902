package daemon

import (
	"context"
	"net/http"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"github.com/xpd-platform/xpd/pgcluster/agent"
	"github.com/xpd-platform/xpd/pgcluster/pgmetrics"
)

// postgresMetrics exports PostgreSQL's Prometheus metrics. They are kept out of the daemon's registry, which is also
// read outside of scrapes. The zero value, which a witness uses, exports nothing.
type postgresMetrics struct{ collector *pgmetrics.Collector }

func newPostgresMetrics(d *daemon, a *agent.Agent) postgresMetrics {
	return postgresMetrics{pgmetrics.New(pgmetrics.Options{
		Connect: func(ctx context.Context) (*pgx.Conn, error) { return a.ReadAs(ctx, agent.Database, agent.AdminRole) },
		Server:  d.self.PGAddr(), Logger: d.Logger,
	})}
}

func (f postgresMetrics) stages() []stage {
	if f.collector == nil {
		return nil
	}
	return []stage{{"postgres metrics", f.collector.Run}}
}

// mergeWith returns a gatherer for both PostgreSQL's metrics and the daemon's own metrics.
func (f postgresMetrics) mergeWith(own prometheus.Gatherer) prometheus.Gatherers {
	postgres := prometheus.NewRegistry()
	if f.collector != nil {
		postgres.MustRegister(f.collector)
	}
	return prometheus.Gatherers{own, postgres}
}

func newScrapeHandler(from prometheus.Gatherer) http.Handler {
	return promhttp.HandlerFor(from, promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes})
}

// withoutNamedMetrics omits the metrics whose labels contain user-defined names, which only clients with a token may
// see.
func withoutNamedMetrics(from prometheus.Gatherer) prometheus.GathererFunc {
	named := func(l *dto.LabelPair) bool {
		return slices.Contains([]string{"experiment", "sink", "feed", "model", "datname", "database", "slot_name", "application_name"}, l.GetName())
	}
	return func() ([]*dto.MetricFamily, error) {
		families, err := from.Gather()
		for _, f := range families {
			if f.GetName() == "xpd_rule_failures_total" { // Earlier releases served this metric without a token, so keep its total.
				sum := 0.0
				for _, m := range f.GetMetric() {
					sum += m.GetCounter().GetValue()
				}
				f.Metric = []*dto.Metric{{Counter: &dto.Counter{Value: &sum}}}
			}
		}
		return slices.DeleteFunc(families, func(f *dto.MetricFamily) bool {
			return slices.ContainsFunc(f.GetMetric(), func(m *dto.Metric) bool { return slices.ContainsFunc(m.GetLabel(), named) })
		}), err
	}
}
