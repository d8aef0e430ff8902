package simulation_test

import (
	"net/http"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/internal/access"
)

// viewerAndAdminRoles is the part of allowedRoles for the routes that viewers and admins can use. It returns nil for
// routes that it does not cover.
func viewerAndAdminRoles(o operation) []access.Role {
	at := func(prefixes ...string) bool {
		return slices.ContainsFunc(prefixes, func(p string) bool { return o.path == p || strings.HasPrefix(o.path, p+"/") })
	}
	personal := strings.HasSuffix(o.path, "/explain") || strings.HasSuffix(o.path, "/units") || strings.Contains(o.path, "/testers")
	switch {
	case at("/v1/access"):
		return []access.Role{access.RoleAdmin}
	case o.path == "/v1/lost-writes":
		return []access.Role{access.RoleDBA, access.RoleExperimenter}
	case at("/v1/lost-writes"):
		return []access.Role{access.RoleDBA}
	case at("/v1/power", "/v1/links", "/v1/apply"), o.method == http.MethodGet && !personal && at("/v1/experiments", "/v1/layers", "/v1/domains", "/v1/segments", "/v1/series", "/v1/flags", "/v1/gists", "/v1/metrics", "/v1/event-types", "/v1/received-names", "/v1/pending-approvals", "/v1/change-requests", "/v1/usage", "/v1/leases", "/v1/models", "/v1/item-rules"):
		return []access.Role{access.RoleExperimenter, access.RoleViewer}
	case at("/v1/flags", "/v1/change-requests", "/v1/metrics", "/v1/exclusions", "/v1/explain", "/v1/leases", "/v1/models"):
		return []access.Role{access.RoleExperimenter}
	}
	return nil
}
