package access

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Limits of the token registry (pgcluster.Roster), which stores tokens and users in Raft and is rewritten in full on
// every change. A pgcluster.Holder describes a token or a user, and a pgcluster.Admission is a Holder with its token's hash.
const (
	maxGrants = 1000 // the maximum number of tokens, and separately of users
	maxRoles  = 32   // per token or user
)

// MayGrant reports whether roles include every permission of role, so that their holder may grant it.
func MayGrant(roles []Role, role Role) bool {
	switch {
	case role.isOwner():
		return Has(roles, RoleExperimenter) || Owns(roles, role.Owner())
	case role == RoleViewer:
		return Has(roles, RoleViewer, RoleExperimenter)
	case role == RoleMetrics:
		return Has(roles, RoleMetrics, RoleDBA)
	case role == RolePage:
		return Has(roles, RolePage) || Has(roles, RoleAssign) && Has(roles, RoleIngest)
	}
	return Has(roles, role)
}

// Admin lists and changes tokens and console users on behalf of one admin. Its methods return an updated token registry
// (pgcluster.Roster) without modifying their argument. Rejections are returned as *problem.Problem.
type Admin struct {
	g     *Guard
	admin Principal
	now   time.Time
}

// AdminFor returns the Admin that acts on behalf of admin. It fails if authentication is disabled, because any caller could then create a
// token that would stay valid after authentication is enabled.
func (g *Guard) AdminFor(admin Principal) (Admin, error) {
	if g.Tokens == nil {
		return Admin{}, refusedf("authentication is disabled on this node: create the first token with xpd token create NAME --roles admin,… --file FILE, " +
			"and start all nodes with --tokens FILE")
	}
	return Admin{g, admin, g.Now().UTC().Truncate(time.Second)}, nil
}

func refusedf(format string, args ...any) error {
	kind := problem.Kind{Slug: "refused", Title: "The cluster state does not allow the request", Status: http.StatusConflict}
	return &problem.Problem{Kind: kind, Detail: fmt.Sprintf(format, args...)}
}

func notFoundf(format string, args ...any) error {
	return &problem.Problem{Kind: problem.NotFound(), Detail: fmt.Sprintf(format, args...)}
}

func invalid(field, detail string) error {
	return &problem.Problem{Kind: problem.Invalid(), Field: field, Detail: detail}
}

// List lists tokens and console users without their hashes. Entries of the registry come before entries that are
// configured on the host, and each group is sorted by name.
func (d Admin) List() pgcluster.Holders {
	var registry pgcluster.Roster
	if r := d.g.Tokens.currentRegistry(); r != nil {
		registry, _ = d.g.Tokens.WithoutReplaced(*r)
	}
	holders := pgcluster.Holders{Tokens: []pgcluster.Holder{}, People: []pgcluster.Holder{}}
	revoked := map[string]pgcluster.Admission{}
	for _, g := range registry.Revoked {
		revoked[g.Hash] = g
	}
	for _, e := range d.g.Tokens.cur.Load().entries {
		g, isRevoked := revoked[e.Hash]
		holders.Tokens = append(holders.Tokens, pgcluster.Holder{Name: e.Name, Roles: roleNames(e.Roles), Expires: e.Expires, OnHost: true, Revoked: isRevoked, By: g.By, At: g.At})
	}
	for _, g := range registry.Tokens {
		holders.Tokens = append(holders.Tokens, g.Holder)
	}
	if p := d.g.SignIn; p != nil {
		holders.SignInProxy, holders.Everybody = true, roleNames(p.roles)
		for name, roles := range p.userRoles {
			holders.People = append(holders.People, pgcluster.Holder{Name: name, Roles: roleNames(roles), OnHost: true})
		}
	}
	if d.g.GroupRoles != nil {
		holders.OIDC, holders.Everybody = d.g.describeOIDC(), roleNames(d.g.GroupRoles.everybody)
	}
	for _, g := range registry.People {
		if !d.g.SignIn.configuresUser(g.Name) {
			holders.People = append(holders.People, g.Holder)
		}
	}
	byName := func(a, b pgcluster.Holder) int {
		switch {
		case a.OnHost == b.OnHost:
			return strings.Compare(strings.ToLower(a.Name), strings.ToLower(b.Name))
		case a.OnHost:
			return 1
		}
		return -1
	}
	slices.SortStableFunc(holders.Tokens, byName)
	slices.SortStableFunc(holders.People, byName)
	return holders
}

// checkMayGrant returns an error unless the admin may grant or revoke all of roles. The verb is for the error message.
func (d Admin) checkMayGrant(verb string, roles []Role) error {
	for _, r := range roles {
		if !MayGrant(d.admin.Roles, r) {
			return Denied("%s has the roles %s, and therefore cannot %s the role %s: ask an admin who has that role", d.admin.Name, joinRoles(d.admin.Roles, ", "), verb, r)
		}
	}
	return nil
}

// parseRoles parses role names, and checks that the admin may grant those roles.
func (d Admin) parseRoles(names []string) ([]Role, error) {
	if len(names) > maxRoles {
		return nil, invalid("roles", fmt.Sprintf("must list at most %d roles", maxRoles))
	}
	roles, err := ParseRoles(names)
	if err != nil {
		return nil, invalid("roles", err.Error())
	}
	return roles, d.checkMayGrant("grant", roles)
}

func checkUserName(field, name string) error {
	if !IsValidUserName(name) {
		return invalid(field, fmt.Sprintf("must be the user's sign-in name: 1 to %d bytes on one line, without a comma", maxUserName))
	}
	return nil
}

// AddToken creates a token with the name, roles, user and expiry of spec.
func (d Admin) AddToken(r pgcluster.Roster, spec pgcluster.Holder) (pgcluster.Roster, pgcluster.NewToken, error) {
	var created pgcluster.NewToken
	if _, err := ParseName(spec.Name); err != nil {
		return r, created, invalid("name", err.Error())
	}
	roles, err := d.parseRoles(spec.Roles)
	if err != nil {
		return r, created, err
	}
	if spec.Person = strings.TrimSpace(spec.Person); spec.Person != "" {
		if err := checkUserName("person", spec.Person); err != nil {
			return r, created, err
		}
	}
	switch {
	case !spec.Expires.IsZero() && !spec.Expires.After(d.now):
		return r, created, invalid("expires", "must be in the future")
	case slices.ContainsFunc(d.g.Tokens.cur.Load().entries, func(e Entry) bool { return SameName(e.Name, spec.Name) }):
		return r, created, refusedf("the token file already contains a token named %s: choose another name", spec.Name)
	case indexOf(r.Tokens, spec.Name) >= 0:
		return r, created, refusedf("a token named %s already exists: revoke that token first, or choose another name", spec.Name)
	case len(r.Tokens) >= maxGrants:
		return r, created, refusedf("the cluster already stores the maximum of %d tokens: revoke expired or unused tokens", maxGrants)
	}
	token, hash, err := NewToken()
	if err != nil {
		return r, created, err
	}
	created.Token, created.Holder = token, pgcluster.Holder{
		Name: spec.Name, Roles: roleNames(roles), Person: spec.Person, Expires: spec.Expires.UTC(), By: d.admin.Name, At: d.now,
	}
	if len(d.g.SigningSecret) > 0 {
		// SigningKey fails, and the key stays empty, unless the token has the roles assign and ingest.
		created.SigningKey, _ = SigningKey(d.g.SigningSecret, Entry{Name: spec.Name, Roles: roles, Hash: hash})
	}
	r.Tokens = append(slices.Clip(r.Tokens), pgcluster.Admission{Holder: created.Holder, Hash: hash})
	return r, created, nil
}

// RevokeToken revokes the named token of the registry or of the token file. A token of the file is revoked by its hash,
// so the file can later contain a new token with the same name.
func (d Admin) RevokeToken(r pgcluster.Roster, name string) (pgcluster.Roster, pgcluster.Holder, error) {
	next, file := r, d.g.Tokens.cur.Load()
	var revoked pgcluster.Holder
	if i := slices.IndexFunc(r.Tokens, func(g pgcluster.Admission) bool { return g.Name == name }); i >= 0 {
		revoked, next.Tokens = r.Tokens[i].Holder, slices.Delete(slices.Clone(r.Tokens), i, i+1)
	}
	if i := slices.IndexFunc(file.entries, func(e Entry) bool { return e.Name == name }); i >= 0 {
		e := file.entries[i]
		revoked = pgcluster.Holder{Name: e.Name, Roles: roleNames(e.Roles), Expires: e.Expires, OnHost: true, By: d.admin.Name, At: d.now}
		if !slices.ContainsFunc(r.Revoked, func(g pgcluster.Admission) bool { return g.Hash == e.Hash }) {
			next.Revoked = append(slices.Clip(r.Revoked), pgcluster.Admission{Holder: revoked, Hash: e.Hash})
		}
	}
	if revoked.Name == "" {
		return r, revoked, notFoundf("token %q does not exist: run xpd token list to see the names", name)
	}
	if err := d.checkMayGrant("revoke", toRoles(revoked.Roles)); err != nil {
		return r, revoked, err
	}
	// Keep at least one admin token and one DBA token. Console users are no substitute, because they can use only the
	// console, and only while the identity provider is up.
	before, after := d.g.Tokens.merge(file, r), d.g.Tokens.merge(file, next)
	for _, role := range []Role{RoleAdmin, RoleDBA} {
		has := func(e Entry) bool { return !e.Expired(d.now) && Has(e.Roles, role) }
		if slices.ContainsFunc(before.entries, has) && !slices.ContainsFunc(after.entries, has) {
			return r, revoked, refusedf("%s is the last token with the role %s: create another token with that role first", name, role)
		}
	}
	revoked.Revoked = true
	return next, revoked, nil
}

// SetUserRoles sets the roles of the user name, who uses single sign-on. names lists the roles, and an empty list denies
// all access.
func (d Admin) SetUserRoles(r pgcluster.Roster, name string, names []string) (pgcluster.Roster, pgcluster.Holder, error) {
	name = strings.TrimSpace(name)
	h := pgcluster.Holder{Name: name, Roles: []string{}, By: d.admin.Name, At: d.now}
	if err := d.checkMayChangeUser(r, name); err != nil {
		return r, h, err
	}
	if len(names) > 0 {
		roles, err := d.parseRoles(names)
		if err != nil {
			return r, h, err
		}
		h.Roles = roleNames(roles)
	}
	users := withoutName(r.People, name)
	if len(users) >= maxGrants {
		return r, h, refusedf("the cluster already stores roles for the maximum of %d users: remove users who have left", maxGrants)
	}
	r.People = slices.Concat(users, []pgcluster.Admission{{Holder: h}})
	return r, h, nil
}

// RemoveUserRoles removes a user's individual roles. The returned Holder has the default roles and the roles of the user's
// groups, which apply to the user from then on.
func (d Admin) RemoveUserRoles(r pgcluster.Roster, name string) (pgcluster.Roster, pgcluster.Holder, error) {
	defaultRoles := d.g.ssoRoles(nil, name)
	h := pgcluster.Holder{Name: name, Roles: roleNames(defaultRoles)}
	if err := d.checkMayChangeUser(r, name); err != nil {
		return r, h, err
	}
	if indexOf(r.People, name) < 0 {
		return r, h, notFoundf("the cluster stores no roles for the user %q: run xpd person list to see the names", name)
	}
	r.People = withoutName(r.People, name)
	return r, h, d.checkMayGrant("grant", defaultRoles)
}

// checkMayChangeUser returns an error if name is invalid, if the node's flags set the user's roles, or if the admin may not
// revoke the user's current roles.
func (d Admin) checkMayChangeUser(r pgcluster.Roster, name string) error {
	if err := checkUserName("name", name); err != nil {
		return err
	}
	if d.g.SignIn.configuresUser(name) {
		return refusedf("the roles of %s are set by --sign-in-role, which takes precedence: change or remove that flag on the hosts", name)
	}
	return d.checkMayGrant("revoke", d.g.ssoRoles(&r, name))
}

func withoutName(grants []pgcluster.Admission, name string) []pgcluster.Admission {
	return slices.DeleteFunc(slices.Clone(grants), func(g pgcluster.Admission) bool { return SameName(g.Name, name) })
}
