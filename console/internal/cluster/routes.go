// Package cluster serves the pages for DBAs: the cluster's status, the reachability of nodes, switchovers and current
// bottlenecks.
package cluster

import "github.com/xpd-platform/xpd/console/internal/web"

// Routes returns the routes of the Cluster section.
func Routes() map[string]web.Handler {
	return map[string]web.Handler{
		"GET cluster":             serveCluster,
		"GET cluster/now":         serveClusterNow,
		"GET cluster/reach":       serveReachability,
		"GET top":                 serveTop,
		"GET top/now":             serveTopNow,
		"GET cluster/switchover":  serveSwitchoverForm,
		"POST cluster/switchover": startSwitchover,
	}
}
