package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Access manages tokens and console users. Its methods need the role admin, and work while PostgreSQL is down.
//
// The audit log records the reason of the experiment.Note in the context of a change. These changes have no dry run.
type Access struct{ c *Client }

// Access returns the API for tokens and console users.
func (c *Client) Access() Access { return Access{c} }

// Holders lists the tokens and console users. A pgcluster.Holder is one token or one console user, with its roles.
func (a Access) Holders(ctx context.Context) (pgcluster.Holders, error) {
	return fetch[pgcluster.Holders](ctx, a.c, call{method: http.MethodGet, path: "/v1/access"})
}

// AddToken creates a token with the name, roles, owner (Person) and expiry time in spec.
func (a Access) AddToken(ctx context.Context, spec pgcluster.Holder) (created pgcluster.NewToken, err error) {
	in := wire.NewTokenRequest{Name: spec.Name, Roles: spec.Roles, Person: spec.Person, Expires: spec.Expires, Reason: reasonOf(ctx).Reason}
	err = a.c.sendChange(ctx, "create a token", http.MethodPost, "/v1/access/tokens", in, &created)
	return created, err
}

// RevokeToken revokes a token, even a token from the nodes' token file.
func (a Access) RevokeToken(ctx context.Context, name string) (revoked pgcluster.Holder, err error) {
	err = a.c.sendChange(ctx, "revoke a token", http.MethodDelete, "/v1/access/tokens/"+url.PathEscape(name), reasonOf(ctx), &revoked)
	return revoked, err
}

// SetPerson sets the roles of a console user whom single sign-on identifies by name. An empty list of roles denies
// the user all access.
func (a Access) SetPerson(ctx context.Context, name string, roles []string) (user pgcluster.Holder, err error) {
	in := wire.PersonRequest{Roles: append([]string{}, roles...), Reason: reasonOf(ctx).Reason}
	err = a.c.sendChange(ctx, "set the roles of a console user", http.MethodPut, "/v1/access/people/"+url.PathEscape(name), in, &user)
	return user, err
}

// RemovePerson removes a console user's individual roles, and returns the user with the default roles that remain.
func (a Access) RemovePerson(ctx context.Context, name string) (user pgcluster.Holder, err error) {
	err = a.c.sendChange(ctx, "remove the roles of a console user", http.MethodDelete, "/v1/access/people/"+url.PathEscape(name), reasonOf(ctx), &user)
	return user, err
}

// reasonOf returns a request body with the reason of the experiment.Note in ctx.
func reasonOf(ctx context.Context) wire.ReasonRequest {
	return wire.ReasonRequest{Reason: experiment.NoteOf(ctx).Reason}
}
