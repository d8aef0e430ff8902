package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

// ProblemSecondPerson is the Problem type for a change that needs another user's approval.
const ProblemSecondPerson = "/problems/second-person"

// Approvals manages approvals: a second user's consent to a version of an experiment.
type Approvals struct{ c *Client }

// Approvals returns the accessor that manages the approvals of experiments.
func (c *Client) Approvals() Approvals { return Approvals{c} }

// Get returns the approval status of an experiment.
func (a Approvals) Get(ctx context.Context, key string) (experiment.Review, error) {
	return fetch[experiment.Review](ctx, a.c, call{method: http.MethodGet, path: experimentPath(key) + "/agreement"})
}

// Approve approves a version of an experiment, which must be the current version. The reason is an optional comment.
func (a Approvals) Approve(ctx context.Context, key string, version int64, reason string) (experiment.Review, error) {
	path := experimentPath(key) + "/agreement"
	if reason != "" {
		path += "?reason=" + url.QueryEscape(reason)
	}
	return fetch[experiment.Review](ctx, a.c, call{method: http.MethodPut, path: path, ifMatch: strconv.Quote(strconv.FormatInt(version, 10))})
}

// Withdraw withdraws the caller's approval of the current version of an experiment.
func (a Approvals) Withdraw(ctx context.Context, key string) (experiment.Review, error) {
	return fetch[experiment.Review](ctx, a.c, call{method: http.MethodDelete, path: experimentPath(key) + "/agreement"})
}

// Reject rejects a version of an experiment, which must be the current version. The comment is required. The version cannot
// go live until the caller approves it.
func (a Approvals) Reject(ctx context.Context, key string, version int64, comment string) (experiment.Review, error) {
	in := wire.RejectionRequest{Comment: comment}
	return fetch[experiment.Review](ctx, a.c, call{method: http.MethodPut, path: experimentPath(key) + "/rejection", ifMatch: etag(version), in: in})
}

// Pending returns the experiments that are waiting for approval, sorted by key.
func (a Approvals) Pending(ctx context.Context) ([]experiment.PendingApproval, error) {
	out, err := fetch[wire.PendingApprovals](ctx, a.c, call{method: http.MethodGet, path: "/v1/pending-approvals"})
	return out.Pending, err
}

// Links manages share links, which show an experiment's results to readers who have no token.
type Links struct{ c *Client }

// Links returns the accessor for share links.
func (c *Client) Links() Links { return Links{c} }

// Share creates a share link for spec.Experiment and spec.Run. Run 0 means the latest run. spec.For is a note about the
// recipient. If spec.ExpiresAt is zero, the link expires after a week.
func (l Links) Share(ctx context.Context, spec experiment.Link) (experiment.Link, error) {
	in := wire.ResultLinkRequest{Run: spec.Run, For: spec.For, ExpiresAt: spec.ExpiresAt}
	return fetch[experiment.Link](ctx, l.c, call{method: http.MethodPost, path: experimentPath(spec.Experiment) + "/links", in: in})
}

// Of returns the active share links of the experiment with the given key, without their secrets.
func (l Links) Of(ctx context.Context, key string) ([]experiment.Link, error) {
	out, err := fetch[wire.ResultLinks](ctx, l.c, call{method: http.MethodGet, path: experimentPath(key) + "/links"})
	return out.Links, err
}

// Find returns the link with the given secret.
func (l Links) Find(ctx context.Context, secret string) (experiment.Link, error) {
	return fetch[experiment.Link](ctx, l.c, call{method: http.MethodPost, path: "/v1/links/find", in: wire.LinkSecret{Secret: secret}})
}

// End revokes the share link id of the experiment with the given key.
func (l Links) End(ctx context.Context, key, id string) error {
	return l.c.do(ctx, call{method: http.MethodDelete, path: experimentPath(key) + "/links/" + url.PathEscape(id)}, nil)
}
