package console

import "github.com/xpd-platform/xpd/experiment"

// libraryRoutes returns the routes for shared metrics, domains and segments. The store files keeps uploaded ID lists.
func libraryRoutes(files *uploadStore) map[string]handler {
	return map[string]handler{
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
		"GET new-segment":             withStore(files, editSegment),
		"POST new-segment":            withStore(files, editSegment),
		"GET segments/{key}":          withStore(files, editSegment),
		"POST segments/{key}":         withStore(files, editSegment),
		"POST upload/segments/{key}":  withUpload(withStore(files, editSegment)),
		"GET segments/{key}/restore":  restoreVersion(experiment.TargetSegment),
		"POST segments/{key}/restore": restoreVersion(experiment.TargetSegment),
	}
}
