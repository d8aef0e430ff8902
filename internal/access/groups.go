package access

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// GroupRoles maps the groups of an OpenID Connect provider to roles. A nil GroupRoles grants no role.
type GroupRoles struct {
	everybody []Role            // the roles of every user whom the provider authenticates
	byGroup   map[string][]Role // additional roles, by the group's exact name
}

// ParseGroupRoles returns a GroupRoles. Each entry is either GROUP=ROLES, or ROLES for all users.
func ParseGroupRoles(entries []string) (*GroupRoles, error) {
	g := &GroupRoles{byGroup: map[string][]Role{}}
	for _, entry := range entries {
		group, list, forGroup := cutLast(entry)
		roles, err := ParseRoles(strings.Split(list, ","))
		switch {
		case err != nil:
		case forGroup && group == "":
			err = errors.New("the group's name is missing: expected GROUP=ROLES, such as analysts=viewer")
		case forGroup && g.byGroup[group] != nil || !forGroup && g.everybody != nil:
			err = errors.New("an earlier value already sets the roles of the same users")
		case forGroup:
			g.byGroup[group] = roles
		default:
			g.everybody = roles
		}
		if err != nil {
			return nil, fmt.Errorf("%q: %w", entry, err)
		}
	}
	return g, nil
}

// Groups returns the sorted names of the groups that have roles.
func (g *GroupRoles) Groups() []string {
	if g == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(g.byGroup))
}

// Mapped returns the groups that have roles, sorted and without duplicates.
func (g *GroupRoles) Mapped(groups []string) []string {
	return slices.DeleteFunc(g.Groups(), func(group string) bool { return !slices.Contains(groups, group) })
}

// RolesOf returns the roles of a member of groups, without duplicates.
func (g *GroupRoles) RolesOf(groups []string) []Role {
	if g == nil {
		return nil
	}
	roles := slices.Clone(g.everybody)
	for _, group := range groups {
		roles = append(roles, g.byGroup[group]...)
	}
	slices.Sort(roles)
	return slices.Compact(roles)
}

// SignIn describes a user's sign-in with OpenID Connect.
type SignIn struct {
	Name string `json:"name"`
	// A hash of the provider's issuer and subject. It distinguishes two accounts that have had the same name.
	Account string    `json:"account"`
	Groups  []string  `json:"groups,omitempty"` // The user's groups that had roles at the time of the sign-in.
	At      time.Time `json:"at"`
}

// SignInLog knows the latest sign-in of each user who has recently signed in with OpenID Connect, on any node. xpd
// cannot ask the provider for a user's groups between sign-ins.
type SignInLog interface {
	LatestSignIn(name string) (SignIn, bool)
	LatestSignIns() []SignIn
}

// SignInRoles returns the roles of a user who has signed in with OpenID Connect. Roles that the registry stores for the
// user replace the roles of the user's groups. Tokens never add roles, even if they have the user's name.
func (t *Tokens) SignInRoles(groups *GroupRoles, s SignIn) []Role {
	if roles, ok := registeredRoles(t.currentRegistry(), s.Name); ok {
		return roles
	}
	return groups.RolesOf(s.Groups)
}

// ssoRoles returns the roles that a user has through single sign-on, by OpenID Connect or by proxy. The registry may be
// nil.
func (g *Guard) ssoRoles(registry *pgcluster.Roster, name string) []Role {
	if g.GroupRoles == nil {
		return g.SignIn.effectiveRoles(registry, name)
	}
	if roles, ok := registeredRoles(registry, name); ok {
		return roles
	}
	if latest, ok := g.SignIns.LatestSignIn(name); ok {
		return g.GroupRoles.RolesOf(latest.Groups)
	}
	return nil
}

// describeOIDC returns the roles of the groups and the recent sign-ins, for admins.
func (g *Guard) describeOIDC() *pgcluster.OIDCAccess {
	described := &pgcluster.OIDCAccess{Groups: []pgcluster.GroupGrant{}, Users: []pgcluster.OIDCUser{}}
	for _, group := range g.GroupRoles.Groups() {
		described.Groups = append(described.Groups, pgcluster.GroupGrant{Name: group, Roles: roleNames(g.GroupRoles.byGroup[group])})
	}
	for _, s := range g.SignIns.LatestSignIns() {
		described.Users = append(described.Users, pgcluster.OIDCUser{
			Name: s.Name, Groups: s.Groups, Roles: roleNames(g.Tokens.SignInRoles(g.GroupRoles, s)), SignedInAt: s.At,
		})
	}
	return described
}
