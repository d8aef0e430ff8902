package access

import (
	"fmt"
	"slices"
)

// Role is a set of permissions. Its values are stored in token files.
type Role string

// Roles. RoleNode belongs to the cluster's nodes, and a token file cannot grant it.
const (
	RoleAssign       Role = "assign"       // request treatments and record exposures
	RoleIngest       Role = "ingest"       // send and import events
	RoleExperimenter Role = "experimenter" // define experiments, read reports
	RoleDBA          Role = "dba"          // inspect and change the cluster
	RolePage         Role = "page"         // request treatments and send events from a browser, where the token is public
	RoleMetrics      Role = "metrics"      // read only Prometheus metrics
	RoleViewer       Role = "viewer"       // read experiments and results, but no data about individual units
	RoleAdmin        Role = "admin"        // grant and revoke the roles that the admin holds
	RoleNode         Role = "node"

	// RoleOwner stands for any owner:NAME role, which can change only the experiments of that owner. It is never
	// granted directly.
	RoleOwner Role = "owner"
)

// TokenRoles returns the roles that a token can have, except for the roles that OwnerRole returns.
func TokenRoles() []Role {
	return []Role{RoleAssign, RoleIngest, RoleExperimenter, RoleDBA, RolePage, RoleMetrics, RoleViewer, RoleAdmin}
}

// ParseRole parses the name of a role that a token can have.
func ParseRole(s string) (Role, error) {
	r := Role(s)
	switch {
	case slices.Contains(TokenRoles(), r):
		return r, nil
	case r == RoleOwner || r.isOwner():
		return OwnerRole(r.Owner())
	case r == RoleNode:
		return "", fmt.Errorf("a token cannot have the role %q: nodes authenticate to each other with the cluster secret", r)
	}
	return "", fmt.Errorf("unknown role %q: expected one of %s, owner:NAME", s, joinRoles(TokenRoles(), ", "))
}

// ParseRoles returns the roles in a list such as assign,ingest.
func ParseRoles(list []string) ([]Role, error) {
	var roles []Role
	for _, s := range list {
		r, err := ParseRole(s)
		if err != nil {
			return nil, err
		}
		if slices.Contains(roles, r) {
			return nil, fmt.Errorf("the role %s is listed twice", r)
		}
		roles = append(roles, r)
	}
	if len(roles) == 0 {
		return nil, fmt.Errorf("no role is specified: expected one or more of %s", joinRoles(TokenRoles(), ", "))
	}
	return roles, nil
}

func joinRoles(roles []Role, sep string) string {
	var out []byte
	for i, r := range roles {
		if i > 0 {
			out = append(out, sep...)
		}
		out = append(out, r...)
	}
	return string(out)
}
