// Package flags serves the pages that list and edit feature flags.
package flags

import (
	"github.com/xpd-platform/xpd/console/internal/targetform"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// Routes returns the routes for feature flags.
func Routes() map[string]web.Handler {
	return map[string]web.Handler{
		"GET flags":                listFlags,
		"GET new-flag":             editFlag,
		"POST new-flag":            editFlag,
		"GET flags/{key}":          editFlag,
		"POST flags/{key}":         editFlag,
		"GET flags/{key}/restore":  targetform.RestoreVersion(experiment.TargetFlag),
		"POST flags/{key}/restore": targetform.RestoreVersion(experiment.TargetFlag),
	}
}
