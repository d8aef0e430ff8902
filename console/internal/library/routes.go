// Package library serves the pages for the definitions that experiments share: shared metrics, domains and segments.
package library

import (
	"github.com/xpd-platform/xpd/console/internal/targetform"
	"github.com/xpd-platform/xpd/console/internal/uploadstore"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// Routes returns the routes for shared metrics, domains and segments. Uploaded ID lists are kept in files.
func Routes(files *uploadstore.Store) map[string]web.Handler {
	return map[string]web.Handler{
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
		"GET new-segment":             uploadstore.WithStore(files, editSegment),
		"POST new-segment":            uploadstore.WithStore(files, editSegment),
		"GET segments/{key}":          uploadstore.WithStore(files, editSegment),
		"POST segments/{key}":         uploadstore.WithStore(files, editSegment),
		"POST upload/segments/{key}":  uploadstore.WithUpload(uploadstore.WithStore(files, editSegment)),
		"GET segments/{key}/restore":  targetform.RestoreVersion(experiment.TargetSegment),
		"POST segments/{key}/restore": targetform.RestoreVersion(experiment.TargetSegment),
	}
}
