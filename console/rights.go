package console

import (
	"context"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/access"
)

func rightsRoutes(*console) map[string]handler { return nil }

func rightsPlaces() []place { return nil }

// readers are the roles that see results.
func readers() []access.Role { return []access.Role{access.RoleExperimenter} }

// may reports whether the viewer has one of some roles, or needs none.
func (v *visit) may(roles ...access.Role) bool {
	if v.c.Tokens == nil && v.who == "" {
		return true
	}
	return slices.ContainsFunc(roles, func(r access.Role) bool { return slices.Contains(v.roles, r) })
}

// rightsPart is what an experiment's page says of who may do what with it.
type rightsPart struct {
	MayChange bool
}

func newRightsPart(_ context.Context, v *visit, _ client.Experiment) (rightsPart, error) {
	return rightsPart{MayChange: v.may(access.RoleExperimenter)}, nil
}
