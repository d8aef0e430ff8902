package httpapi

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Findings returns a collector that exports the findings of pgctl doctor and the nodes in maintenance. Each node
// exports the findings about itself. The leader also exports the findings about other nodes and the cluster, and so
// does any node without contact to a leader.
func Findings(o Options) prometheus.Collector {
	findings := prometheus.NewDesc("xpd_finding", "Number of findings of pgctl doctor, by code, severity and affected node.",
		[]string{"code", "severity", "node"}, nil)
	nodeInfo := prometheus.NewDesc("xpd_node_info", "Always 1. The label names the node that exports the metric.", []string{"node"}, nil)
	maintenance := prometheus.NewDesc("xpd_member_maintenance", "1 while a member is in pgctl maintenance, else 0.", []string{"node"}, nil)
	pause := prometheus.NewDesc("xpd_planned_pause", "1 while writes wait for a major upgrade, a rollback or a restore that proceeds normally, else 0.", nil, nil)
	return findingsCollector{&server{Options: o}, findings, nodeInfo, maintenance, pause}
}

type findingsCollector struct {
	node                                   *server
	findings, nodeInfo, maintenance, pause *prometheus.Desc
}

func (f findingsCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- f.findings
	ch <- f.nodeInfo
	ch <- f.maintenance
	ch <- f.pause
}

func (f findingsCollector) Collect(ch chan<- prometheus.Metric) {
	type series struct {
		code     failover.Code
		severity failover.Severity
		node     pgcluster.NodeID
	}
	st, _ := f.node.State()
	v := f.node.View()
	g := f.node.group(v)
	counts := map[series]float64{}
	paused := 0.0
	for _, finding := range failover.Examine(st, v, f.node.Policy, g) {
		if finding.Code == explain.CodePlannedPause {
			paused = 1
		}
		if finding.Node == f.node.Self || g.Leader == f.node.Self || !g.Confirmed {
			counts[series{finding.Code, finding.Severity, finding.Node}]++
		}
	}
	for s, n := range counts {
		ch <- prometheus.MustNewConstMetric(f.findings, prometheus.GaugeValue, n, string(s.code), string(s.severity), string(s.node))
	}
	ch <- prometheus.MustNewConstMetric(f.pause, prometheus.GaugeValue, paused)
	ch <- prometheus.MustNewConstMetric(f.nodeInfo, prometheus.GaugeValue, 1, string(f.node.Self))
	for _, m := range st.Members {
		inMaintenance := 0.0
		// Check the local clock too. A partitioned node never learns that the maintenance has ended, and would silence
		// alerts forever.
		if a := st.Absent[m.ID]; a.Kind == failover.AbsenceMaintenance && v.Wall.Before(a.Until) {
			inMaintenance = 1
		}
		ch <- prometheus.MustNewConstMetric(f.maintenance, prometheus.GaugeValue, inMaintenance, string(m.ID))
	}
}
