package client

import (
	"context"
	"net/http"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
)

// Trials manages trials of PostgreSQL settings. A trial is a gradual rollout of settings that is reverted automatically
// unless an operator confirms it. The methods need the role dba.
type Trials struct{ c *Client }

// Trials returns the API for trials of PostgreSQL settings.
func (c *Client) Trials() Trials { return Trials{c} }

// TrialPlan holds the running trial of settings and the dry run of a new trial, as one node sees them.
type TrialPlan = wire.TrialPlan

const trialPath = "/v1/cluster/trial"

// Status returns the running trial and the dry run of a new trial. It changes nothing.
func (t Trials) Status(ctx context.Context) (TrialPlan, error) {
	return fetch[TrialPlan](ctx, t.c, call{method: http.MethodGet, path: trialPath})
}

// Begin starts the trial that spec requests. The settings in spec.Set run on one standby for the duration spec.Watch, and then on
// all nodes. The cluster reverts the settings if they cause harm or are not confirmed within the duration spec.Within.
func (t Trials) Begin(ctx context.Context, spec failover.Wish) (failover.Trial, error) {
	in := wire.TrialRequest{Postgres: spec.Set, Watch: int64(spec.Watch / time.Second), Within: int64(spec.Within / time.Second), Reason: spec.Reason}
	var out wire.TrialAnswer
	if err := t.c.sendChange(ctx, "start a trial of settings", http.MethodPost, trialPath, in, &out); err != nil {
		return failover.Trial{}, err
	}
	return valueOrZero(out.Trial), nil
}

// Confirm makes the settings of the running trial permanent. All nodes must already run with the settings.
func (t Trials) Confirm(ctx context.Context, reason string) error {
	var out wire.TrialAnswer
	return t.c.sendChange(ctx, "confirm settings", http.MethodPost, trialPath+"/confirm", wire.ReasonRequest{Reason: reason}, &out)
}

// Undo starts to revert the running trial or, if no trial is running, the last confirmed trial. It returns the trial
// that is running afterwards.
func (t Trials) Undo(ctx context.Context, reason string) (*failover.Trial, error) {
	var out wire.TrialAnswer
	err := t.c.sendChange(ctx, "revert settings", http.MethodDelete, trialPath, wire.ReasonRequest{Reason: reason}, &out)
	return out.Trial, err
}
