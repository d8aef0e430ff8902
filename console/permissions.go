package console

import (
	"net/http"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/access"
)

// readerRoles returns the roles that may see results.
func readerRoles() []access.Role { return []access.Role{access.RoleExperimenter, access.RoleViewer} }

// may reports whether the viewer has any of the given roles, or access control is off.
func (v *visit) may(roles ...access.Role) bool {
	return v.c.Tokens == nil && v.ssoUser == "" || access.Has(v.roles, roles...)
}

// mayChange reports whether the viewer may change the experiments of an owner.
func (v *visit) mayChange(owner string) bool {
	return v.may(access.RoleExperimenter) || access.Owns(v.roles, owner)
}

// owners returns the owners to whose experiments the viewer is restricted. It returns nil for an experimenter, who is
// unrestricted.
func (v *visit) owners() []string {
	if v.may(access.RoleExperimenter) {
		return nil
	}
	return access.Owners(v.roles)
}

// checkFormAccess returns a 403 error for a form whose submission the API would refuse, so that the viewer does not
// fill it in for nothing.
func checkFormAccess(v *visit) error {
	routeEndsWith := func(suffixes ...string) bool {
		return slices.ContainsFunc(suffixes, func(s string) bool { return strings.HasSuffix(v.r.Pattern, s) })
	}
	editsExisting := routeEndsWith("experiments/{key}/edit", "experiments/{key}/steps/{step}", "experiments/{key}/links")
	if v.may(access.RoleExperimenter) || !editsExisting && !routeEndsWith("/new-experiment", "experiments/{key}/copy") {
		return nil
	}
	if !v.may(access.RoleOwner) {
		return &client.Problem{Status: http.StatusForbidden, Detail: "editing experiments requires the role experimenter or owner: ask an admin for one of these roles"}
	}
	if !editsExisting {
		return nil
	}
	ctx, cancel := v.pageContext()
	defer cancel()
	e, err := v.api.Experiment(ctx, v.r.PathValue("key"))
	if err != nil || v.mayChange(e.Owner) {
		return err
	}
	return &client.Problem{Status: http.StatusForbidden, Detail: "you can edit only experiments owned by " + strings.Join(v.owners(), " and ")}
}
