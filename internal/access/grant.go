package access

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Limits of the token registry (pgcluster.Roster), which is rewritten in full on every change.
const (
	maxGrants = 1000 // applies separately to tokens and to users
	maxRoles  = 32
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

// Desk lists and changes tokens and console users on behalf of one admin. Its methods return an updated token registry
// (pgcluster.Roster) without modifying their argument. Rejections are returned as *problem.Problem.
type Desk struct {
	g     *Guard
	admin Principal
	now   time.Time
}

// Desk returns the Desk of an admin. It fails if authentication is disabled, because any caller could then create a
// token that would stay valid after authentication is enabled.
func (g *Guard) Desk(admin Principal) (Desk, error) {
	if g.Tokens == nil {
		return Desk{}, refusedf("this node asks nobody for a token: make a first one with xpd token new NAME --roles admin,… --file FILE, and start all nodes with --tokens FILE")
	}
	return Desk{g, admin, g.Now().UTC().Truncate(time.Second)}, nil
}

func refusedf(format string, args ...any) error {
	return &problem.Problem{Kind: problem.Kind{Slug: "refused", Title: "The state of the cluster forbids it", Status: http.StatusConflict}, Detail: fmt.Sprintf(format, args...)}
}

func missingf(format string, args ...any) error {
	return &problem.Problem{Kind: problem.Kind{Slug: "not-found", Title: "It does not exist", Status: http.StatusNotFound}, Detail: fmt.Sprintf(format, args...)}
}

func invalid(field, detail string) error {
	return &problem.Problem{Kind: problem.Invalid(), Field: field, Detail: detail}
}

// Holders lists tokens and console users without their hashes. Entries of the registry come before entries that are
// configured on the host, and each group is sorted by name.
func (d Desk) Holders() pgcluster.Holders {
	var roster pgcluster.Roster
	if r := d.g.Tokens.currentRoster(); r != nil {
		roster, _ = d.g.Tokens.WithoutReplaced(*r)
	}
	all := pgcluster.Holders{Tokens: []pgcluster.Holder{}, People: []pgcluster.Holder{}}
	revoked := map[string]pgcluster.Admission{}
	for _, g := range roster.Revoked {
		revoked[g.Hash] = g
	}
	for _, e := range d.g.Tokens.cur.Load().entries {
		g, out := revoked[e.Hash]
		all.Tokens = append(all.Tokens, pgcluster.Holder{Name: e.Name, Roles: roleNames(e.Roles), Expires: e.Expires, OnHost: true, Revoked: out, By: g.By, At: g.At})
	}
	for _, g := range roster.Tokens {
		all.Tokens = append(all.Tokens, g.Holder)
	}
	if p := d.g.SignIn; p != nil {
		all.SignInProxy, all.Everybody = true, roleNames(p.roles)
		for name, roles := range p.userRoles {
			all.People = append(all.People, pgcluster.Holder{Name: name, Roles: roleNames(roles), OnHost: true})
		}
	}
	for _, g := range roster.People {
		if !d.g.SignIn.configuresUser(g.Name) {
			all.People = append(all.People, g.Holder)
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
	slices.SortStableFunc(all.Tokens, byName)
	slices.SortStableFunc(all.People, byName)
	return all
}

// checkMayGrant returns an error unless the admin may grant or revoke all of roles. The verb is for the error message.
func (d Desk) checkMayGrant(verb string, roles []Role) error {
	for _, r := range roles {
		if !MayGrant(d.admin.Roles, r) {
			return Denied("%s has the roles %s, and so cannot %s the role %s: ask an admin who has it", d.admin.Name, joinRoles(d.admin.Roles, ", "), verb, r)
		}
	}
	return nil
}

func (d Desk) parseRoles(names []string) ([]Role, error) {
	if len(names) > maxRoles {
		return nil, invalid("roles", fmt.Sprintf("must be at most %d", maxRoles))
	}
	roles, err := ParseRoles(names)
	if err != nil {
		return nil, invalid("roles", err.Error())
	}
	return roles, d.checkMayGrant("give", roles)
}

func checkUserName(field, name string) error {
	if name == "" || len(name) > maxUserName || !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return r == ',' || unicode.IsControl(r) }) {
		return invalid(field, fmt.Sprintf("must be one line of 1 to %d bytes without a comma, as the person signs in", maxUserName))
	}
	return nil
}

// AddToken creates a token with the name, roles, user and expiry of want.
func (d Desk) AddToken(r pgcluster.Roster, want pgcluster.Holder) (pgcluster.Roster, pgcluster.NewToken, error) {
	var made pgcluster.NewToken
	if _, err := ParseName(want.Name); err != nil {
		return r, made, invalid("name", err.Error())
	}
	roles, err := d.parseRoles(want.Roles)
	if err != nil {
		return r, made, err
	}
	if want.Person = strings.TrimSpace(want.Person); want.Person != "" {
		if err := checkUserName("person", want.Person); err != nil {
			return r, made, err
		}
	}
	switch {
	case !want.Expires.IsZero() && !want.Expires.After(d.now):
		return r, made, invalid("expires", "is over already")
	case slices.ContainsFunc(d.g.Tokens.cur.Load().entries, func(e Entry) bool { return SameName(e.Name, want.Name) }):
		return r, made, refusedf("the token file has the name %s: take another name", want.Name)
	case indexOf(r.Tokens, want.Name) >= 0:
		return r, made, refusedf("there is a token called %s already: revoke it first, or take another name", want.Name)
	case len(r.Tokens) >= maxGrants:
		return r, made, refusedf("there are %d tokens already: revoke those that have expired or are not used", maxGrants)
	}
	token, hash, err := NewToken()
	if err != nil {
		return r, made, err
	}
	made.Token, made.Holder = token, pgcluster.Holder{
		Name: want.Name, Roles: roleNames(roles), Person: want.Person, Expires: want.Expires.UTC(), By: d.admin.Name, At: d.now,
	}
	if len(d.g.SigningSecret) > 0 {
		made.SigningKey, _ = SigningKey(d.g.SigningSecret, Entry{Name: want.Name, Roles: roles, Hash: hash}) // empty unless the token has the roles assign and ingest
	}
	r.Tokens = append(slices.Clip(r.Tokens), pgcluster.Admission{Holder: made.Holder, Hash: hash})
	return r, made, nil
}

// RevokeToken revokes the named token of the registry or of the token file. A token of the file is revoked by its hash,
// so the file can later contain a new token with the same name.
func (d Desk) RevokeToken(r pgcluster.Roster, name string) (pgcluster.Roster, pgcluster.Holder, error) {
	next, file := r, d.g.Tokens.cur.Load()
	var gone pgcluster.Holder
	if i := slices.IndexFunc(r.Tokens, func(g pgcluster.Admission) bool { return g.Name == name }); i >= 0 {
		gone, next.Tokens = r.Tokens[i].Holder, slices.Delete(slices.Clone(r.Tokens), i, i+1)
	}
	if i := slices.IndexFunc(file.entries, func(e Entry) bool { return e.Name == name }); i >= 0 {
		e := file.entries[i]
		gone = pgcluster.Holder{Name: e.Name, Roles: roleNames(e.Roles), Expires: e.Expires, OnHost: true, By: d.admin.Name, At: d.now}
		if !slices.ContainsFunc(r.Revoked, func(g pgcluster.Admission) bool { return g.Hash == e.Hash }) {
			next.Revoked = append(slices.Clip(r.Revoked), pgcluster.Admission{Holder: gone, Hash: e.Hash})
		}
	}
	if gone.Name == "" {
		return r, gone, missingf("there is no token called %q: xpd token list shows the names", name)
	}
	if err := d.checkMayGrant("take away", toRoles(gone.Roles)); err != nil {
		return r, gone, err
	}
	// Keep at least one admin token and one DBA token. Console users are no substitute, because they can use only the
	// console, and only while the sign-in proxy is up.
	before, after := d.g.Tokens.merge(file, r), d.g.Tokens.merge(file, next)
	for _, role := range []Role{RoleAdmin, RoleDBA} {
		has := func(e Entry) bool { return !e.Expired(d.now) && Has(e.Roles, role) }
		if slices.ContainsFunc(before.entries, has) && !slices.ContainsFunc(after.entries, has) {
			return r, gone, refusedf("%s is the last token with the role %s: make another one first", name, role)
		}
	}
	gone.Revoked = true
	return next, gone, nil
}

// SetPerson sets the roles of a user who signs in through the proxy. An empty list denies all access.
func (d Desk) SetPerson(r pgcluster.Roster, name string, names []string) (pgcluster.Roster, pgcluster.Holder, error) {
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
	people := withoutName(r.People, name)
	if len(people) >= maxGrants {
		return r, h, refusedf("there are %d people already: remove those who have left", maxGrants)
	}
	r.People = slices.Concat(people, []pgcluster.Admission{{Holder: h}})
	return r, h, nil
}

// RemovePerson removes a user's individual roles. The returned Holder has the default roles, which apply to the user
// from then on.
func (d Desk) RemovePerson(r pgcluster.Roster, name string) (pgcluster.Roster, pgcluster.Holder, error) {
	everybody := d.g.SignIn.effectiveRoles(nil, name)
	h := pgcluster.Holder{Name: name, Roles: roleNames(everybody)}
	if err := d.checkMayChangeUser(r, name); err != nil {
		return r, h, err
	}
	if indexOf(r.People, name) < 0 {
		return r, h, missingf("nothing is said of a person called %q: xpd person list shows the names", name)
	}
	r.People = withoutName(r.People, name)
	return r, h, d.checkMayGrant("give", everybody)
}

func (d Desk) checkMayChangeUser(r pgcluster.Roster, name string) error {
	if err := checkUserName("name", name); err != nil {
		return err
	}
	if d.g.SignIn.configuresUser(name) {
		return refusedf("--sign-in-role says what %s may do, and goes first: change or remove it on the hosts", name)
	}
	return d.checkMayGrant("take away", d.g.SignIn.effectiveRoles(&r, name))
}

func withoutName(grants []pgcluster.Admission, name string) []pgcluster.Admission {
	return slices.DeleteFunc(slices.Clone(grants), func(g pgcluster.Admission) bool { return SameName(g.Name, name) })
}
