package client

import (
	"context"
	"encoding/json"
	"net/http"
	"strconv"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

// Impacts returns the latest changes of the values that a flag serves, newest first. They include changes through experiments,
// segments and domains.
func (f Flags) Impacts(ctx context.Context, key string) ([]experiment.ImpactRecord, error) {
	out, err := fetch[wire.FlagImpacts](ctx, f.c, call{method: http.MethodGet, path: targetPath(experiment.TargetFlag, key) + "/impacts"})
	return out.Impacts, err
}

// Usage returns the definitions that depend on each segment and each domain.
func (t Targets) Usage(ctx context.Context) (experiment.TargetUsage, error) {
	return fetch[experiment.TargetUsage](ctx, t.c, call{method: http.MethodGet, path: "/v1/usage"})
}

// ChangeRequests decides the changes of experiments, segments and domains that wait for approval, because they affect a guarded flag.
// Approve and Reject honor the reason and the dry run of the experiment.Note in their context.
type ChangeRequests struct{ c *Client }

// ChangeRequests returns the accessor for change requests.
func (c *Client) ChangeRequests() ChangeRequests { return ChangeRequests{c} }

// List returns the pending change requests, followed by the latest closed ones.
func (r ChangeRequests) List(ctx context.Context) ([]experiment.ChangeRequest, error) {
	out, err := fetch[wire.ChangeRequests](ctx, r.c, call{method: http.MethodGet, path: "/v1/change-requests"})
	return out.Requests, err
}

// Approve applies another user's change request.
func (r ChangeRequests) Approve(ctx context.Context, id int64) error {
	return r.c.do(ctx, call{method: http.MethodPost, path: changeRequestPath(ctx, id, "/approve"), slow: true}, nil)
}

// Reject closes a change request without applying it.
func (r ChangeRequests) Reject(ctx context.Context, id int64) error {
	return r.c.do(ctx, call{method: http.MethodPost, path: changeRequestPath(ctx, id, "/reject")}, nil)
}

func changeRequestPath(ctx context.Context, id int64, suffix string) string {
	return targetPathWithNote(ctx, "/v1/change-requests/"+strconv.FormatInt(id, 10)+suffix)
}

// copyImpact stores the impact in the response to a change in the experiment.Note of ctx, if the note asks for the impact.
func copyImpact(ctx context.Context, method string, response []byte) {
	if method == http.MethodGet {
		return
	}
	if into := experiment.NoteOf(ctx).Impact; into != nil {
		var body struct {
			Impact experiment.Impact `json:"impact"`
		}
		_ = json.Unmarshal(response, &body) // Some responses have no body.
		*into = body.Impact
	}
}
