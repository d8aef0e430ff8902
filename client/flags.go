package client

import (
	"context"
	"net/http"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

// Flags manages feature flags. To evaluate flags, call [Client.Ask] with Question.Flags. Every change honors the reason and the
// dry run of the experiment.Note in its context.
type Flags struct{ c *Client }

// Flags returns the accessor for feature flags.
func (c *Client) Flags() Flags { return Flags{c} }

// List returns all flags. Flags and shipped experiments count as stale after staleDays, usually experiment.DefaultStaleDays.
func (f Flags) List(ctx context.Context, staleDays int) (experiment.FlagList, error) {
	return fetch[experiment.FlagList](ctx, f.c, call{method: http.MethodGet, path: "/v1/flags?stale_days=" + strconv.Itoa(staleDays)})
}

// Get returns one flag.
func (f Flags) Get(ctx context.Context, key string) (experiment.FlagStatus, error) {
	return fetch[experiment.FlagStatus](ctx, f.c, call{method: http.MethodGet, path: targetPath(experiment.TargetFlag, key)})
}

// Put creates a flag or changes the given version. Version 0 matches any version. If the change needs approval, the flag stays
// unchanged, and the result has a Proposal and a warning.
func (f Flags) Put(ctx context.Context, d experiment.FlagDefinition, version int64) (experiment.FlagStatus, error) {
	q := call{method: http.MethodPut, path: flagChangePath(ctx, d.Key, ""), in: d}
	if version != 0 {
		q.ifMatch = etag(version)
	}
	return fetch[experiment.FlagStatus](ctx, f.c, q)
}

// SwitchOff activates the kill switch. Every unit then gets the flag's default value, and no treatment of the flag's experiments.
func (f Flags) SwitchOff(ctx context.Context, key string) (experiment.FlagStatus, error) {
	return fetch[experiment.FlagStatus](ctx, f.c, call{method: http.MethodPost, path: flagChangePath(ctx, key, "/switch-off")})
}

// SwitchOn releases the kill switch. It honors Note.IfVersion.
func (f Flags) SwitchOn(ctx context.Context, key string) (experiment.FlagStatus, error) {
	return fetch[experiment.FlagStatus](ctx, f.c, call{method: http.MethodPost, path: flagChangePath(ctx, key, "/switch-on"), ifMatch: expectedETag(ctx)})
}

// Approve applies another user's proposal, which must still be pending.
func (f Flags) Approve(ctx context.Context, key string, proposal int64) (experiment.FlagStatus, error) {
	in := wire.FlagApproval{Proposal: proposal}
	return fetch[experiment.FlagStatus](ctx, f.c, call{method: http.MethodPost, path: flagChangePath(ctx, key, "/approve"), in: in})
}

// Reject discards the pending proposal, if the flag has one.
func (f Flags) Reject(ctx context.Context, key string) error {
	return f.c.do(ctx, call{method: http.MethodDelete, path: flagChangePath(ctx, key, "/proposal")}, nil)
}

// Delete deletes a flag on which no experiment runs. Unless force is set, the flag must not have been evaluated in the last 7 days.
// Delete honors Note.IfVersion.
func (f Flags) Delete(ctx context.Context, key string, force bool) error {
	path, query, _ := strings.Cut(flagChangePath(ctx, key, ""), "?")
	path = strings.TrimSuffix(path+"?force="+strconv.FormatBool(force)+"&"+query, "&")
	return f.c.do(ctx, call{method: http.MethodDelete, path: path, ifMatch: expectedETag(ctx)}, nil)
}

// Explain returns the values of q.Flags, or of all flags, each with the checks that led to the value. It stores nothing.
func (f Flags) Explain(ctx context.Context, q Question) ([]experiment.FlagDecision, error) {
	out, err := fetch[wire.FlagExplanations](ctx, f.c, call{method: http.MethodPost, path: "/v1/explain/flags", in: q})
	return out.Flags, err
}

// Ship stops the given version of an experiment, and adds a rule with the rollout to each flag that the treatment sets. Version 0
// matches any version. Shipping the same treatment again replaces the rollout of these rules.
func (f Flags) Ship(ctx context.Context, experimentKey, treatment string, rollout experiment.Rollout, version int64) (Experiment, error) {
	q := call{method: http.MethodPost, path: targetPathWithNote(ctx, experimentPath(experimentKey)+"/ship"), in: wire.ShipRequest{Treatment: treatment, Rollout: rollout}}
	if version != 0 {
		q.ifMatch = etag(version)
	}
	return fetch[Experiment](ctx, f.c, q)
}

func flagChangePath(ctx context.Context, key, suffix string) string {
	return targetPathWithNote(ctx, targetPath(experiment.TargetFlag, key)+suffix)
}
