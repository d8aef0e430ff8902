package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Access manages tokens and console users. Its methods need the role admin, and work while PostgreSQL is down.
type Access struct{ c *Client }

// Access returns the API for tokens and console users.
func (c *Client) Access() Access { return Access{c} }

// Holders lists the tokens and console users.
func (a Access) Holders(ctx context.Context) (pgcluster.Holders, error) {
	return fetch[pgcluster.Holders](ctx, a.c, call{method: http.MethodGet, path: "/v1/access"})
}

// AddToken creates a token with the name, roles, person and expiry time in want.
func (a Access) AddToken(ctx context.Context, want pgcluster.Holder) (made pgcluster.NewToken, err error) {
	in := wire.NewTokenRequest{Name: want.Name, Roles: want.Roles, Person: want.Person, Expires: want.Expires}
	err = a.c.change(ctx, "make a token", http.MethodPost, "/v1/access/tokens", in, &made)
	return made, err
}

// RevokeToken revokes a token, even a token from the nodes' token file.
func (a Access) RevokeToken(ctx context.Context, name string) (gone pgcluster.Holder, err error) {
	err = a.c.change(ctx, "revoke a token", http.MethodDelete, "/v1/access/tokens/"+url.PathEscape(name), struct{}{}, &gone)
	return gone, err
}

// SetPerson sets the roles of a console user whom the sign-in proxy identifies by name. An empty list of roles denies
// the user all access.
func (a Access) SetPerson(ctx context.Context, name string, roles []string) (set pgcluster.Holder, err error) {
	in := wire.PersonRequest{Roles: append([]string{}, roles...)}
	err = a.c.change(ctx, "give roles", http.MethodPut, "/v1/access/people/"+url.PathEscape(name), in, &set)
	return set, err
}

// RemovePerson removes a console user's individual roles, and returns the user with the default roles that remain.
func (a Access) RemovePerson(ctx context.Context, name string) (left pgcluster.Holder, err error) {
	err = a.c.change(ctx, "remove a person", http.MethodDelete, "/v1/access/people/"+url.PathEscape(name), struct{}{}, &left)
	return left, err
}
