package console

// clusterRoutes returns the routes of the Cluster section.
func clusterRoutes() map[string]Handler {
	return map[string]Handler{
		"GET cluster":             serveCluster,
		"GET cluster/now":         serveClusterNow,
		"GET cluster/reach":       serveReachability,
		"GET top":                 serveTop,
		"GET top/now":             serveTopNow,
		"GET cluster/switchover":  serveSwitchoverForm,
		"POST cluster/switchover": startSwitchover,
	}
}
