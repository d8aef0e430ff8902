package console

import "github.com/xpd-platform/xpd/experiment"

// flagRoutes returns the routes for feature flags and change requests.
func flagRoutes() map[string]Handler {
	return map[string]Handler{
		"GET flags":                listFlags,
		"GET new-flag":             editFlag,
		"POST new-flag":            editFlag,
		"GET flags/{key}":          editFlag,
		"POST flags/{key}":         editFlag,
		"GET flags/{key}/restore":  RestoreVersion(experiment.TargetFlag),
		"POST flags/{key}/restore": RestoreVersion(experiment.TargetFlag),
		"GET change-requests":      reviewChangeRequests,
		"POST change-requests":     reviewChangeRequests,
	}
}
