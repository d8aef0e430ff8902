package pool

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type metrics struct {
	connections *prometheus.GaugeVec   // by node
	swaps       prometheus.Counter     // switches to a primary that accepts clients
	retries     *prometheus.CounterVec // by reason; see the reason constants
	longReads   *prometheus.CounterVec // by the role of the node that ran the read
}

func newMetrics(reg prometheus.Registerer, waiting func() float64) *metrics {
	f := promauto.With(reg)
	f.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "xpd_pool_waiting_callers",
		Help: "Callers that are waiting for a primary to accept clients, for a free connection, or for a retry.",
	}, waiting)
	return &metrics{
		connections: f.NewGaugeVec(prometheus.GaugeOpts{
			Name: "xpd_pool_connections",
			Help: "Connections to a node's PostgreSQL, idle or in use.",
		}, []string{"node"}),
		swaps: f.NewCounter(prometheus.CounterOpts{
			Name: "xpd_pool_swaps_total",
			Help: "Number of times that the connection pools switched to a primary that accepts clients.",
		}),
		retries: f.NewCounterVec(prometheus.CounterOpts{
			Name: "xpd_pool_retries_total",
			Help: "Database operations that were retried after a transient error or an unknown outcome, by reason.",
		}, []string{"reason"}),
		longReads: f.NewCounterVec(prometheus.CounterOpts{
			Name: "xpd_pool_long_reads_total",
			Help: "Long-running reads, such as reports, by where they ran: on a standby or on the primary.",
		}, []string{"on"}),
	}
}
