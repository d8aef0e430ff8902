package endpoints

import (
	"context"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/xpd-platform/xpd/pgcluster"
)

type metrics struct {
	up, clients, servers, longestWait *prometheus.GaugeVec
	paused, failures                  *prometheus.CounterVec
	undrained                         prometheus.Counter
}

func newMetrics(registry *prometheus.Registry) *metrics {
	with, byEndpoint, byState := promauto.With(registry), []string{"endpoint"}, []string{"endpoint", "state"}
	m := &metrics{
		up:      with.NewGaugeVec(prometheus.GaugeOpts{Name: "xpd_endpoint_up", Help: "1 if the endpoint is open, and 0 if it is paused or closed."}, byEndpoint),
		clients: with.NewGaugeVec(prometheus.GaugeOpts{Name: "xpd_endpoint_clients", Help: "Client connections to the endpoint."}, byState),
		servers: with.NewGaugeVec(prometheus.GaugeOpts{Name: "xpd_endpoint_servers", Help: "Connections from the endpoint to PostgreSQL."}, byState),
		longestWait: with.NewGaugeVec(prometheus.GaugeOpts{
			Name: "xpd_endpoint_longest_wait_seconds", Help: "Longest current wait of a client for a server connection.",
		}, byEndpoint),
		paused: with.NewCounterVec(prometheus.CounterOpts{
			Name: "xpd_endpoint_paused_seconds_total", Help: "Total duration of the endpoint's completed pauses.",
		}, byEndpoint),
		failures: with.NewCounterVec(prometheus.CounterOpts{
			Name: "xpd_endpoint_failures_total", Help: "Times that PgBouncer exited, did not start or did not respond.",
		}, byEndpoint),
		undrained: with.NewCounter(prometheus.CounterOpts{
			Name: "xpd_endpoint_undrained_transactions_total", Help: "Pooled transactions that were still running at the drain timeout.",
		}),
	}
	for _, kind := range pgcluster.EndpointKinds() { // Export zeros, so that the first increase is visible.
		m.paused.WithLabelValues(string(kind))
		m.failures.WithLabelValues(string(kind))
	}
	return m
}

// collectStats updates the port's gauges once per statsInterval. The query also detects a hanging PgBouncer.
func (p *port) collectStats(ctx context.Context) (err error) {
	if time.Since(p.statsAt) < statsInterval {
		return nil
	}
	p.statsAt = time.Now()
	var pools []consoleRow
	if p.pgbouncer != nil {
		if pools, err = p.pgbouncer.runCommands(ctx, "SHOW POOLS"); err != nil {
			return err
		}
	}
	sums, longestWait := map[string]float64{}, 0.0
	for _, pool := range pools {
		if pool["database"] == consoleDatabase {
			continue
		}
		values := map[string]float64{}
		for column, text := range pool {
			values[column], _ = strconv.ParseFloat(text, 64) // The text columns are not used.
			sums[column] += values[column]
		}
		longestWait = max(longestWait, values["maxwait"]+values["maxwait_us"]/1e6)
	}
	m, kind := p.manager.metrics, string(p.kind)
	m.clients.WithLabelValues(kind, "active").Set(sums["cl_active"])
	m.clients.WithLabelValues(kind, "waiting").Set(sums["cl_waiting"])
	m.servers.WithLabelValues(kind, "active").Set(sums["sv_active"])
	m.servers.WithLabelValues(kind, "idle").Set(sums["sv_idle"] + sums["sv_used"])
	m.longestWait.WithLabelValues(kind).Set(longestWait)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status.longestWait = time.Duration(longestWait * float64(time.Second))
	return nil
}
