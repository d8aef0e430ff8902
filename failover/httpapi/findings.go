package httpapi

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Findings returns the metric of what pgctl doctor finds. Each node tells of itself. Of the
// others and the cluster tells the node that decides, or every node that hears no leader.
func Findings(o Options) prometheus.Collector {
	desc := prometheus.NewDesc("xpd_finding", "Findings of pgctl doctor, by their code and the node that they are about.",
		[]string{"code", "severity", "node"}, nil)
	return findings{&server{Options: o}, desc}
}

type findings struct {
	node *server
	desc *prometheus.Desc
}

func (f findings) Describe(ch chan<- *prometheus.Desc) { ch <- f.desc }

func (f findings) Collect(ch chan<- prometheus.Metric) {
	type series struct {
		code     failover.Code
		severity failover.Severity
		node     pgcluster.NodeID
	}
	st, _ := f.node.State()
	v := f.node.View()
	g := f.node.group(v)
	counts := map[series]float64{}
	for _, found := range failover.Examine(st, v, f.node.Policy, g) {
		if found.Node == f.node.Self || g.Leader == f.node.Self || !g.Confirmed {
			counts[series{found.Code, found.Severity, found.Node}]++
		}
	}
	for s, n := range counts {
		ch <- prometheus.MustNewConstMetric(f.desc, prometheus.GaugeValue, n, string(s.code), string(s.severity), string(s.node))
	}
}
