package httpapi

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/failover"
)

// SiteMetrics returns a collector for this node's view of the two sites. Without a second site, it exports only xpd_site_standby.
func SiteMetrics(o Options) prometheus.Collector {
	return siteMetrics{
		describe: func() *failover.SiteStatus {
			st, _ := o.State()
			return failover.DescribeSite(st, o.View(), o.Policy)
		},
		standby:    prometheus.NewDesc("xpd_site_standby", "1 if this node belongs to a standby site, else 0.", nil, nil),
		reachable:  prometheus.NewDesc("xpd_site_peer_reachable", "1 if this node reaches the other site, else 0.", nil, nil),
		streaming:  prometheus.NewDesc("xpd_site_streaming", "1 if the standby site streams from the primary, else 0.", nil, nil),
		lagSeconds: prometheus.NewDesc("xpd_site_lag_seconds", "Replay lag of the standby site or, without a stream, the age of its last commit.", nil, nil),
		lagBytes:   prometheus.NewDesc("xpd_site_lag_bytes", "WAL that the standby site has not received.", nil, nil),
	}
}

type siteMetrics struct {
	describe                                            func() *failover.SiteStatus
	standby, reachable, streaming, lagSeconds, lagBytes *prometheus.Desc
}

func (m siteMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.standby, m.reachable, m.streaming, m.lagSeconds, m.lagBytes} {
		ch <- d
	}
}

func (m siteMetrics) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64) {
		if v >= 0 { // A negative lag is unknown.
			ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v)
		}
	}
	asNumber := map[bool]float64{true: 1}
	s := m.describe()
	gauge(m.standby, asNumber[s.IsStandby()])
	if s == nil {
		return
	}
	gauge(m.reachable, asNumber[s.Reachable])
	gauge(m.streaming, asNumber[s.Streaming])
	gauge(m.lagSeconds, s.Lag.Seconds())
	gauge(m.lagBytes, float64(s.LagBytes))
}
