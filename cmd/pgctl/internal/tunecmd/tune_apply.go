package tunecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/failovercmd"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/settingscmd"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/connbudget"
	"github.com/xpd-platform/xpd/pgcluster/spec"
	"github.com/xpd-platform/xpd/tuning"
)

// TuneApply applies the recommended settings as a trial, which reverts unless it is confirmed.
type TuneApply struct {
	For     tuning.Workload `enum:"transactions,mixed,analysis" default:"transactions" aliases:"workload" placeholder:"WORKLOAD" help:"Workload to tune for: transactions, mixed or analysis."`
	Names   []string        `arg:"" optional:"" name:"NAME[=VALUE]" help:"Apply only these settings. A VALUE overrides the recommendation."`
	Watch   time.Duration   `default:"30s" placeholder:"DURATION" help:"Time to observe the first standby, and then the cluster before --yes confirms the settings."`
	Within  time.Duration   `name:"confirm-within" default:"5m" placeholder:"DURATION" help:"Time after which unconfirmed settings are reverted."`
	DryRun  bool            `help:"Show the steps without changing anything."`
	Confirm bool            `short:"y" name:"yes" help:"Skip the prompt, and confirm the settings if the cluster stays healthy."`
	command.ReasonFlag
}

// applyPlan describes what pgctl tune apply would do.
type applyPlan struct {
	Changes []tuning.Change `json:"changes"`
	Steps   []tuning.Step   `json:"steps"`
	Refused string          `json:"refused,omitempty"` // why a trial cannot start now
	Pause   time.Duration   `json:"pause_ns"`          // write pause of the last planned move of the primary; 0 if unknown
	Hosts   []hostAdvice    `json:"hosts"`             // host changes that need root
}

// Run shows the plan, runs the trial, and lists the remaining host changes that need root.
func (c *TuneApply) Run(ctx context.Context, env *command.Env) error {
	a, err := tuneSource{For: c.For}.advise(ctx, env)
	if err != nil {
		return err
	}
	plan, err := c.buildPlan(ctx, env, a)
	if err != nil {
		return err
	}
	// A Wish is the request to start a trial.
	request := failover.Wish{Set: map[string]string{}, Watch: c.Watch, Within: c.Within, Reason: c.Reason}
	settings := spec.Settings{}
	for _, change := range plan.Changes {
		request.Set[change.Name], settings[change.Name] = change.To, &change.To
	}
	// The trial detects other bad values itself, but not that applications lack connections at their next peak.
	if err := settingscmd.CheckSettings(ctx, env, connbudget.SelectSettings(settings)); err != nil {
		return err
	}
	if c.DryRun || len(plan.Changes) == 0 {
		return env.Print(plan, plan.text(c)+hostChangesText(plan.Hosts))
	}
	if plan.Refused != "" {
		return fmt.Errorf("refused: %s\nNothing was changed. Run pgctl status to see the state of the cluster", plan.Refused)
	}
	fmt.Fprint(env.Err, plan.text(c))
	if !c.Confirm {
		if err := env.Confirm(ctx, "Start the trial?"); err != nil {
			return err
		}
	}
	requestCtx, cancel := env.WithTimeout(ctx, command.ChangeTimeout)
	defer cancel()
	trial, err := env.Writer.Trials().Begin(requestCtx, request)
	if err != nil {
		return command.ExplainChangeError(err)
	}
	event, err := followTrial(ctx, env, trial, c.askOrConfirm)
	if err != nil {
		return err
	}
	after, err := tuneSource{For: c.For}.advise(ctx, env)
	if err != nil {
		return err
	}
	if err := env.Print(event, outcomeText(event)+hostChangesText(after.Hosts)); err != nil {
		return err
	}
	if event.Kind != failover.EventConfirmed {
		return errors.New("the settings were reverted\nRun pgctl tune history to see the reason")
	}
	return nil
}

// buildPlan determines the setting changes and the steps that apply them.
func (c *TuneApply) buildPlan(ctx context.Context, env *command.Env, a advice) (applyPlan, error) {
	plan := applyPlan{Changes: []tuning.Change{}, Steps: []tuning.Step{}, Hosts: a.Hosts}
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	now, err := env.Reader.Trials().Status(ctx)
	if p, responded := errors.AsType[*client.Problem](err); responded && p.Status == 404 {
		return plan, errors.New("the responding node runs an older xpd that does not support trials of settings\nUpgrade every node first, or use pgctl settings set")
	}
	if err != nil {
		return plan, env.ExplainReadError(err)
	}
	if plan.Changes, err = c.selectChanges(a); err != nil {
		return plan, err
	}
	plan.Refused = now.Refused
	// Order says in which order the nodes get the settings. Canary is the standby that gets them first.
	plan.Steps = tuning.Steps(plan.Changes, tuning.Order{Canary: now.Canary, Standbys: now.Standbys, Primary: now.Primary})
	if i := slices.IndexFunc(plan.Steps, func(s tuning.Step) bool { return s.Kind == tuning.StepHandover }); i >= 0 && len(failovercmd.FetchImpact(ctx, env).Unlogged) > 0 {
		plan.Steps[i].Kind = tuning.StepInPlace // A switchover would empty the unlogged tables.
	}
	if events, err := env.Reader.ClusterHistory(ctx, command.MaxEvents); err == nil {
		plan.Pause = lastWritePause(events)
	}
	return plan, nil
}

// selectChanges returns all recommended changes or, if the arguments name settings, only those settings. An explicit
// value overrides the recommendation.
func (c *TuneApply) selectChanges(a advice) ([]tuning.Change, error) {
	out := []tuning.Change{}
	for _, r := range a.Cluster {
		if len(c.Names) == 0 {
			out = append(out, tuning.Change{Name: r.Name, From: r.Current, To: r.Proposed, Takes: r.Takes})
		}
	}
	for _, arg := range c.Names {
		name, value, given := strings.Cut(arg, "=")
		if reason := explainOwnedSetting(name); reason != "" {
			return nil, errors.New(reason)
		}
		if !given {
			i := slices.IndexFunc(a.Cluster, func(r tuning.Recommendation) bool { return r.Name == name })
			if i < 0 {
				return nil, fmt.Errorf("no change is recommended for %s\nRun pgctl tune to see the recommendations, or give %s=VALUE to try your own value", name, name)
			}
			value = a.Cluster[i].Proposed
		}
		out = append(out, tuning.ChangeOf(a.nodes, name, value))
	}
	return out, nil
}

// lastWritePause returns how long writes paused in the last switchover or restart of the primary, or 0.
func lastWritePause(events []failover.Event) time.Duration {
	for _, e := range slices.Backward(events) {
		if e.Kind != string(failover.KindSwitchover) && e.Kind != string(failover.KindRestart) {
			continue
		}
		for _, s := range e.Steps {
			if s.Phase == failover.PhaseStop {
				return e.At.Sub(s.At)
			}
		}
	}
	return 0
}

// askOrConfirm asks the user whether to keep the trial's settings. With --yes, it confirms them after the watch period
// instead. The answer no reverts the settings at once. Any other answer, or none, leaves the trial to expire.
func (c *TuneApply) askOrConfirm(ctx context.Context, env *command.Env, t failover.Trial) error {
	if c.Confirm {
		watch := min(c.Watch, c.Within/2)
		fmt.Fprintf(env.Err, "all nodes have the settings; confirming if the cluster stays healthy for %s\n", watch)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(watch):
		}
	} else {
		ctx, cancel := context.WithDeadline(ctx, t.Until)
		defer cancel()
		const question = "All nodes have the new settings. Without an answer, they are reverted at %s.\nKeep the settings? [y/n] "
		switch strings.ToLower(env.Prompt(ctx, question, t.Until.Local().Format(time.TimeOnly))) {
		case "y", "yes":
		case "n", "no":
			_, err := env.Writer.Trials().Undo(ctx, "not confirmed")
			return err
		default:
			return nil
		}
	}
	return env.Writer.Trials().Confirm(ctx, c.Reason)
}
