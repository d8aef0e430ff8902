package lease

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/xpd-platform/xpd/pgcluster"
)

type metrics struct {
	renewals *prometheus.CounterVec
}

// newMetrics registers the lease's metrics. The function left returns the remaining time of the lease, in seconds.
func newMetrics(reg prometheus.Registerer, left func() float64) *metrics {
	f := promauto.With(reg)
	f.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "xpd_lease_left_seconds",
		Help: "Remaining time of this node's lease, or 0 if the node has no lease.",
	}, left)
	m := &metrics{renewals: f.NewCounterVec(prometheus.CounterOpts{
		Name: "xpd_lease_renewals_total",
		Help: "Attempts to renew this node's lease, by outcome and by the source of the grant (none for a failed attempt).",
	}, []string{"source", "outcome"})}
	for _, s := range []pgcluster.GrantSource{pgcluster.GrantLeader, pgcluster.GrantPrimary, pgcluster.GrantQuorum} {
		m.renewals.WithLabelValues(string(s), "renewed")
	}
	m.renewals.WithLabelValues("none", "failed")
	return m
}

func (m *metrics) countRenewal(s pgcluster.GrantSource) {
	switch s {
	case pgcluster.GrantLeader, pgcluster.GrantPrimary, pgcluster.GrantQuorum:
		m.renewals.WithLabelValues(string(s), "renewed").Inc()
	}
}

func (m *metrics) countFailure() { m.renewals.WithLabelValues("none", "failed").Inc() }
