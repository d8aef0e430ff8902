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

// figures are PostgreSQL's own metrics. They stay out of the daemon's registry, which is also
// read for other ends than a scrape. The zero value, a witness's, has none.
type figures struct{ collector *pgmetrics.Collector }

func newFigures(d *daemon, a *agent.Agent) figures {
	return figures{pgmetrics.New(pgmetrics.Options{
		Connect: func(ctx context.Context) (*pgx.Conn, error) { return a.ReadAs(ctx, agent.Database, agent.AdminRole) },
		Server:  d.self.PGAddr(), Logger: d.Logger,
	})}
}

func (f figures) stages() []stage {
	if f.collector == nil {
		return nil
	}
	return []stage{{"figures", f.collector.Run}}
}

// all returns them together with the daemon's own.
func (f figures) all(own prometheus.Gatherer) prometheus.Gatherers {
	postgres := prometheus.NewRegistry()
	if f.collector != nil {
		postgres.MustRegister(f.collector)
	}
	return prometheus.Gatherers{own, postgres}
}

func scraped(from prometheus.Gatherer) http.Handler {
	return promhttp.HandlerFor(from, promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes})
}

// nameless leaves out the metrics that tell what people have named: that is for those with a token.
func nameless(from prometheus.Gatherer) prometheus.GathererFunc {
	named := func(l *dto.LabelPair) bool {
		return slices.Contains([]string{"experiment", "sink", "feed", "model", "datname", "database", "slot_name", "application_name"}, l.GetName())
	}
	return func() ([]*dto.MetricFamily, error) {
		all, err := from.Gather()
		for _, f := range all {
			if f.GetName() == "xpd_rule_failures_total" { // releases have served it there
				sum := 0.0
				for _, m := range f.GetMetric() {
					sum += m.GetCounter().GetValue()
				}
				f.Metric = []*dto.Metric{{Counter: &dto.Counter{Value: &sum}}}
			}
		}
		return slices.DeleteFunc(all, func(f *dto.MetricFamily) bool {
			return slices.ContainsFunc(f.GetMetric(), func(m *dto.Metric) bool { return slices.ContainsFunc(m.GetLabel(), named) })
		}), err
	}
}
