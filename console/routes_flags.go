package console

import "github.com/xpd-platform/xpd/experiment"

// flagRoutes returns the routes for feature flags and change requests.
func flagRoutes() map[string]handler {
	return map[string]handler{
		"GET flags":                listFlags,
		"GET new-flag":             editFlag,
		"POST new-flag":            editFlag,
		"GET flags/{key}":          editFlag,
		"POST flags/{key}":         editFlag,
		"GET flags/{key}/restore":  restoreVersion(experiment.TargetFlag),
		"POST flags/{key}/restore": restoreVersion(experiment.TargetFlag),
		"GET change-requests":      reviewChangeRequests,
		"POST change-requests":     reviewChangeRequests,
	}
}
