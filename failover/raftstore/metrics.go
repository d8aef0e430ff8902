package raftstore

import (
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// registerMetrics exports gauges that are read from Raft when they are collected.
func registerMetrics(reg prometheus.Registerer, r *raft.Raft) {
	f := promauto.With(reg)
	gauge := func(name, help string, value func() float64) {
		f.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value)
	}
	gauge("xpd_raft_leader", "1 while this node is the Raft leader, else 0.", func() float64 {
		if r.State() == raft.Leader {
			return 1
		}
		return 0
	})
	gauge("xpd_raft_term", "Current Raft term of this node.", func() float64 {
		return float64(r.CurrentTerm())
	})
	gauge("xpd_raft_applied_index", "Index of the last Raft log entry that this node has applied.", func() float64 {
		return float64(r.AppliedIndex())
	})
	gauge("xpd_raft_last_contact_seconds", "Time since the last contact with the Raft leader: 0 on the leader, and -1 if there has been no contact.", func() float64 {
		last := r.LastContact()
		switch {
		case r.State() == raft.Leader:
			return 0
		case last.IsZero():
			return -1
		}
		return time.Since(last).Seconds()
	})
}
