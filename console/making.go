package console

import (
	"context"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/access"
)

func makingRoutes(*console) map[string]handler { return nil }

func makingPlaces() []navEntry {
	return []navEntry{{Path: "customers", Name: "Customers", Roles: []access.Role{access.RoleAssign}, Order: 20}}
}

// makingPart is what an experiment's page says of how it is made.
type makingPart struct{}

func newMakingPart(context.Context, *visit, client.Experiment) (makingPart, error) {
	return makingPart{}, nil
}
