package web

import (
	"net/http"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/access"
)

// ReaderRoles returns the roles that may see results.
func ReaderRoles() []access.Role { return []access.Role{access.RoleExperimenter, access.RoleViewer} }

// May reports whether the viewer has any of the given roles, or access control is off.
func (v *Visit) May(roles ...access.Role) bool {
	isAccessControlOff := v.Server.Tokens == nil && v.SSOUser == ""
	return isAccessControlOff || access.Has(v.Roles, roles...)
}

// MayChange reports whether the viewer may change the experiments of an owner.
func (v *Visit) MayChange(owner string) bool {
	return v.May(access.RoleExperimenter) || access.Owns(v.Roles, owner)
}

// Owners returns the owners to whose experiments the viewer is restricted. It returns nil for an experimenter, who is
// unrestricted.
func (v *Visit) Owners() []string {
	if v.May(access.RoleExperimenter) {
		return nil
	}
	return access.Owners(v.Roles)
}

// checkFormAccess returns a 403 error for a form whose submission the API would refuse, so that the viewer does not
// fill it in for nothing.
func checkFormAccess(v *Visit) error {
	routeEndsWith := func(suffixes ...string) bool {
		return slices.ContainsFunc(suffixes, func(s string) bool { return strings.HasSuffix(v.Request.Pattern, s) })
	}
	editsExisting := routeEndsWith("experiments/{key}/edit", "experiments/{key}/steps/{step}", "experiments/{key}/links")
	isExperimentForm := editsExisting || routeEndsWith("/new-experiment", "experiments/{key}/copy")
	if v.May(access.RoleExperimenter) || !isExperimentForm {
		return nil
	}
	if !v.May(access.RoleOwner) {
		return &client.Problem{Status: http.StatusForbidden, Detail: "editing experiments requires the role experimenter or owner: ask an admin for one of these roles"}
	}
	if !editsExisting {
		return nil
	}
	ctx, cancel := v.PageContext()
	defer cancel()
	e, err := v.API.Experiment(ctx, v.Request.PathValue("key"))
	if err != nil || v.MayChange(e.Owner) {
		return err
	}
	return &client.Problem{Status: http.StatusForbidden, Detail: "you can edit only experiments and flags owned by " + strings.Join(v.Owners(), " and ")}
}
