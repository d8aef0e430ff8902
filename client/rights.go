package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/pgcluster"
)

// ProblemSecondPerson is the type of a refusal that a colleague's agreement would end.
const ProblemSecondPerson = "/problems/second-person"

// Access says who may get in. It needs the role admin, and no PostgreSQL.
type Access struct{ c *Client }

// NewAccess returns that of the cluster that c reaches.
func NewAccess(c *Client) Access { return Access{c} }

// Holders lists tokens and people.
func (a Access) Holders(ctx context.Context) (pgcluster.Holders, error) {
	return fetch[pgcluster.Holders](ctx, a.c, call{method: http.MethodGet, path: "/v1/access"})
}

// AddToken makes a token with the name, roles, person and expiry of want.
func (a Access) AddToken(ctx context.Context, want pgcluster.Holder) (made pgcluster.NewToken, err error) {
	in := pgcluster.Holder{Name: want.Name, Roles: want.Roles, Person: want.Person, Expires: want.Expires}
	err = a.c.change(ctx, "make a token", http.MethodPost, "/v1/access/tokens", in, &made)
	return made, err
}

// RevokeToken shuts a token out, also one of the nodes' token file.
func (a Access) RevokeToken(ctx context.Context, name string) (gone pgcluster.Holder, err error) {
	err = a.c.change(ctx, "revoke a token", http.MethodDelete, "/v1/access/tokens/"+url.PathEscape(name), struct{}{}, &gone)
	return gone, err
}

// SetPerson gives roles to somebody whom the sign-in proxy names. None shut them out.
func (a Access) SetPerson(ctx context.Context, name string, roles []string) (set pgcluster.Holder, err error) {
	in := map[string][]string{"roles": append([]string{}, roles...)}
	err = a.c.change(ctx, "give roles", http.MethodPut, "/v1/access/people/"+url.PathEscape(name), in, &set)
	return set, err
}

// RemovePerson leaves somebody the roles that everybody has, and returns them.
func (a Access) RemovePerson(ctx context.Context, name string) (left pgcluster.Holder, err error) {
	err = a.c.change(ctx, "remove a person", http.MethodDelete, "/v1/access/people/"+url.PathEscape(name), struct{}{}, &left)
	return left, err
}

// Review says whether an experiment waits for a second person, and who has agreed.
func Review(ctx context.Context, c *Client, key string) (experiment.Review, error) {
	return fetch[experiment.Review](ctx, c, call{method: http.MethodGet, path: experimentPath(key) + "/agreement"})
}

// Agree agrees as the second person to a version of an experiment, which must be the current one.
func Agree(ctx context.Context, c *Client, key string, version int64, reason string) (experiment.Review, error) {
	path := experimentPath(key) + "/agreement"
	if reason != "" {
		path += "?reason=" + url.QueryEscape(reason)
	}
	return fetch[experiment.Review](ctx, c, call{method: http.MethodPut, path: path, ifMatch: strconv.Quote(strconv.FormatInt(version, 10))})
}

// WithdrawAgreement takes back one's own agreement to the current version of an experiment.
func WithdrawAgreement(ctx context.Context, c *Client, key string) (experiment.Review, error) {
	return fetch[experiment.Review](ctx, c, call{method: http.MethodDelete, path: experimentPath(key) + "/agreement"})
}

// Links show results to people without a token.
type Links struct{ c *Client }

// NewLinks returns those of the cluster that c reaches.
func NewLinks(c *Client) Links { return Links{c} }

// Share makes a link to the experiment and run of want, the latest run for 0. Without an end it lasts a week.
func (l Links) Share(ctx context.Context, want experiment.Link) (experiment.Link, error) {
	in := struct {
		Run       int       `json:"run,omitempty"`
		For       string    `json:"for,omitempty"`
		ExpiresAt time.Time `json:"expires_at,omitzero"`
	}{want.Run, want.For, want.ExpiresAt}
	return fetch[experiment.Link](ctx, l.c, call{method: http.MethodPost, path: experimentPath(want.Experiment) + "/links", in: in})
}

// Of returns the links of an experiment that have not ended, without their secrets.
func (l Links) Of(ctx context.Context, key string) ([]experiment.Link, error) {
	out, err := fetch[struct {
		Links []experiment.Link `json:"links"`
	}](ctx, l.c, call{method: http.MethodGet, path: experimentPath(key) + "/links"})
	return out.Links, err
}

// Find returns the link that has a secret.
func (l Links) Find(ctx context.Context, secret string) (experiment.Link, error) {
	return fetch[experiment.Link](ctx, l.c, call{method: http.MethodPost, path: "/v1/links/find", in: map[string]string{"secret": secret}})
}

// End ends a link before its time.
func (l Links) End(ctx context.Context, key, id string) error {
	return l.c.do(ctx, call{method: http.MethodDelete, path: experimentPath(key) + "/links/" + url.PathEscape(id)}, nil)
}
