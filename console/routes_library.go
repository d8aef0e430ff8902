package console

import "github.com/xpd-platform/xpd/experiment"

// libraryRoutes returns the routes for shared metrics, domains and segments. The store files keeps uploaded ID lists.
func libraryRoutes(files *Store) map[string]Handler {
	return map[string]Handler{
		"GET metrics":                 listSharedMetrics,
		"GET new-metric":              editSharedMetric,
		"POST new-metric":             editSharedMetric,
		"GET metrics/{key}":           editSharedMetric,
		"POST metrics/{key}":          editSharedMetric,
		"GET domains":                 listDomains,
		"GET new-domain":              editDomain,
		"POST new-domain":             editDomain,
		"GET domains/{key}":           editDomain,
		"POST domains/{key}":          editDomain,
		"GET segments":                listSegments,
		"GET new-segment":             WithStore(files, editSegment),
		"POST new-segment":            WithStore(files, editSegment),
		"GET segments/{key}":          WithStore(files, editSegment),
		"POST segments/{key}":         WithStore(files, editSegment),
		"POST upload/segments/{key}":  WithUpload(WithStore(files, editSegment)),
		"GET segments/{key}/restore":  RestoreVersion(experiment.TargetSegment),
		"POST segments/{key}/restore": RestoreVersion(experiment.TargetSegment),
	}
}
