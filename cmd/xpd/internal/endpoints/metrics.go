package endpoints

import (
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

// observePools updates the gauges of a port.
func (m *metrics) observePools(kind pgcluster.EndpointKind, pools []pool) {
	var sum pool
	for _, p := range pools {
		sum.clients, sum.waiting = sum.clients+p.clients, sum.waiting+p.waiting
		sum.active, sum.idle = sum.active+p.active, sum.idle+p.idle
		sum.longestWait = max(sum.longestWait, p.longestWait)
	}
	label := string(kind)
	m.clients.WithLabelValues(label, "active").Set(float64(sum.clients - sum.waiting))
	m.clients.WithLabelValues(label, "waiting").Set(float64(sum.waiting))
	m.servers.WithLabelValues(label, "active").Set(float64(sum.active))
	m.servers.WithLabelValues(label, "idle").Set(float64(sum.idle))
	m.longestWait.WithLabelValues(label).Set(sum.longestWait.Seconds())
}
