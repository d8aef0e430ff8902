package daemon

import (
	"path/filepath"

	"github.com/xpd-platform/xpd/failover"
	clusterapi "github.com/xpd-platform/xpd/failover/httpapi"
	"github.com/xpd-platform/xpd/notify"
	"github.com/xpd-platform/xpd/notify/courier"
	"github.com/xpd-platform/xpd/pgcluster"
)

// newDispatcher returns the dispatcher of notifications. It runs on every node, outside the task runner, because
// notifications matter most when there is no primary.
func newDispatcher(d *daemon) *courier.Courier {
	// Package courier dispatches notifications. keys sends them with the credentials in the file d.Keys. The option Sight
	// observes the cluster, and Ask fetches another node's notification status.
	keys := courier.Keys(d.Keys)
	return courier.New(courier.Options{
		Self: d.Node, Cluster: d.NotifyAs, Receivers: d.Notify, File: filepath.Join(d.Dir, "notify.json"),
		Sight: func() (notify.Sight, []pgcluster.NodeID, bool) { return observeCluster(d) },
		Ask:   d.nodes.NotifyStatus, Send: keys.Send, Check: keys.Check, Warn: keys.Warn, Logger: d.Logger,
	})
}

// observeCluster returns the observation that notifications are based on, the IDs of the other members, and whether
// this node is a member. The observation lists unreachable nodes as Silent.
func observeCluster(d *daemon) (observation notify.Sight, others []pgcluster.NodeID, member bool) {
	s, _ := d.raft.State()
	if len(s.Members) == 0 && !d.Join { // for example, after a start without a majority
		s.Members = d.Members
	}
	v := d.controller.View()
	g := clusterapi.GroupOf(d.clusterOptions(), v)
	observation = notify.Sight{Leads: g.Leader == d.Node, Confirmed: g.Confirmed, Findings: failover.Examine(s, v, d.policy, g), History: s.History}
	for _, m := range s.Members {
		if m.ID != d.Node {
			others = append(others, m.ID)
		}
		if o, reported := v.Reports[m.ID]; !reported || v.Now-o.At >= d.policy.Silence {
			observation.Silent = append(observation.Silent, m.ID)
		}
		if s.Absent[m.ID].Kind == failover.AbsenceMaintenance {
			observation.Maintenance = append(observation.Maintenance, m.ID)
		}
	}
	return observation, others, len(others) < len(s.Members) && !d.membership.removed.Load()
}
