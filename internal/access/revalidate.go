package access

import (
	"net/http"
	"slices"
)

// Revalidator returns a function that reports whether the token of r is still valid and still has one of
// roles. A Guard checks a request only once, so whatever outlives that check, such as an event stream
// or an SDK lease, must call the function periodically. r must have passed the Guard. The function
// does not keep r, and it counts no failed attempts.
func (g *Guard) Revalidator(r *http.Request, roles ...Role) func() bool {
	token, missing := bearerToken(r)
	if _, preauthenticated := g.preauthenticatedPrincipal(r); preauthenticated || g.Tokens == nil || missing != nil {
		return func() bool { return true }
	}
	if p, _ := PrincipalOf(r.Context()); p.Browser.Signed() {
		return func() bool { return g.signedTokenValid(token) }
	}
	d := digestOf(token)
	return func() bool {
		e, ok := g.Tokens.effective().find(d)
		return ok && !e.Expired(g.Now()) && Has(e.Roles, roles...)
	}
}

// MayChange reports whether a user can currently change the experiments of an owner, either with a valid token or
// through single sign-on. The argument person is the user's name, or the token's name if the token has no user.
func (g *Guard) MayChange(person, owner string) bool {
	if g.Tokens == nil {
		return true
	}
	canChange := func(roles []Role) bool { return Has(roles, RoleExperimenter) || Owns(roles, owner) }
	return canChange(g.ssoRoles(g.Tokens.currentRegistry(), person)) || slices.ContainsFunc(g.Tokens.effective().entries, func(e Entry) bool {
		return SameName(Principal{Name: e.Name, Person: e.Person}.UserName(), person) && !e.Expired(g.Now()) && canChange(e.Roles)
	})
}
