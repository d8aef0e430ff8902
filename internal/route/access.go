package route

import (
	"github.com/xpd-platform/xpd/internal/access"
)

// Access defines who may call a route. It selects the authorization middleware (the guard) and the OpenAPI security requirement.
type Access struct {
	roles func(Route) []access.Role
	guard func(*access.Guard) Middleware // It is nil for a public route.
}

// Public admits every caller, without a token.
func Public() Access { return Access{roles: fixedRoles()} }

// Roles admits callers that have one of roles.
func Roles(roles ...access.Role) Access {
	return Access{fixedRoles(roles...), func(g *access.Guard) Middleware { return g.Require(roles...) }}
}

// Experiments admits experimenters, and also viewers or owners where access.ExperimentRoles allows them.
// It restricts owners to their own experiments.
func Experiments() Access {
	return Access{
		func(r Route) []access.Role { return access.ExperimentRoles(r.Method(), r.Path()) },
		func(g *access.Guard) Middleware { return g.Experiments },
	}
}

// Nodes admits only the nodes of the cluster.
func Nodes() Access {
	return Access{fixedRoles(access.RoleNode), func(g *access.Guard) Middleware { return g.Nodes }}
}

// NodeIdentity admits nodes that present the identity token, a weaker token that only permits requesting a node's name.
func NodeIdentity() Access {
	return Access{fixedRoles(access.RoleNode), func(g *access.Guard) Middleware { return g.Identity }}
}

// WrapGuard returns an Access with the same roles whose guard is passed through wrap, for example to accept a token in the URL.
func (a Access) WrapGuard(wrap func(guard Middleware) Middleware) Access {
	return Access{a.roles, func(g *access.Guard) Middleware { return wrap(a.guard(g)) }}
}

// Roles returns the roles of which a caller needs one. A public route has none.
func (r Route) Roles() []access.Role {
	if r.Access.roles == nil {
		panic("route: " + r.Pattern + " does not declare its Access")
	}
	return r.Access.roles(r)
}

// buildGuard returns the authorization middleware of route r, or nil if the route is public.
func (a Access) buildGuard(g *access.Guard, r Route) []Middleware {
	if len(r.Roles()) == 0 && a.guard == nil {
		return nil
	}
	return []Middleware{a.guard(g)}
}

func fixedRoles(roles ...access.Role) func(Route) []access.Role {
	return func(Route) []access.Role { return roles }
}
