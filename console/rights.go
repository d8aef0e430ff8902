package console

import (
	"context"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/access"
)

func rightsRoutes(*console) map[string]handler { return nil }

func rightsPlaces() []navEntry { return nil }

// readers are the roles that see results.
func readers() []access.Role { return []access.Role{access.RoleExperimenter, access.RoleViewer} }

// may reports whether the viewer has one of some roles, or needs none.
func (v *visit) may(roles ...access.Role) bool {
	return v.c.Tokens == nil && v.who == "" || access.Has(v.roles, roles...)
}

// mayChange reports whether the viewer may change the experiments of an owner.
func (v *visit) mayChange(owner string) bool {
	return v.may(access.RoleExperimenter) || access.Owns(v.roles, owner)
}

// owners returns the owners to whose experiments the viewer is bound; none if there is no such bound.
func (v *visit) owners() []string {
	if v.may(access.RoleExperimenter) {
		return nil
	}
	return access.Owners(v.roles)
}

// rightsPart is what an experiment's page says of who may do what with it.
type rightsPart struct {
	MayChange bool
}

func newRightsPart(_ context.Context, v *visit, e client.Experiment) (rightsPart, error) {
	return rightsPart{MayChange: v.mayChange(e.Owner)}, nil
}
