package tunecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/failover"
)

// TuneConfirm is the command pgctl tune confirm, which keeps the settings of a trial.
type TuneConfirm struct {
	command.NoConfirmFlag
	command.DryRunFlag
	command.ReasonFlag
}

// Run makes the settings of the current trial permanent. A trial is a change of settings by pgctl tune apply, which xpd
// reverts unless the user confirms it.
func (c *TuneConfirm) Run(ctx context.Context, env *command.Env) error {
	if c.DryRun {
		return env.DryRun(ctx, "keep the settings of the current trial", command.RequireTrialToConfirm)
	}
	ctx, cancel := env.WithTimeout(ctx, command.ChangeTimeout)
	defer cancel()
	if err := env.Writer.Trials().Confirm(ctx, c.Reason); err != nil {
		return command.ExplainChangeError(err)
	}
	return env.Print(struct{}{}, "confirmed: the settings are now permanent\n")
}

// TuneUndo is the command pgctl tune undo, which reverts the settings of a trial.
type TuneUndo struct {
	Yes bool `short:"y" help:"Skip the confirmation prompt."`
	command.DryRunFlag
	command.ReasonFlag
}

// Run reverts the current trial or, if there is none, the last confirmed trial.
func (c *TuneUndo) Run(ctx context.Context, env *command.Env) error {
	changes, err := c.describeUndo(ctx, env)
	if err != nil {
		return err
	}
	if c.DryRun {
		return env.DryRun(ctx, "revert "+changes)
	}
	if !c.Yes {
		if err := env.Confirm(ctx, "Revert these settings?\n%s\nIf a setting requires a restart, PostgreSQL restarts one node at a time.", changes); err != nil {
			return err
		}
	}
	requestCtx, cancel := env.WithTimeout(ctx, command.ChangeTimeout)
	defer cancel()
	trial, err := env.Writer.Trials().Undo(requestCtx, c.Reason)
	if err != nil {
		return command.ExplainChangeError(err)
	}
	if trial == nil {
		return env.Print(struct{}{}, "reverted the settings\n")
	}
	event, err := followTrial(ctx, env, *trial, nil)
	if err != nil {
		return err
	}
	return env.Print(event, outcomeText(event))
}

// describeUndo describes the changes that Run would revert.
func (c *TuneUndo) describeUndo(ctx context.Context, env *command.Env) (string, error) {
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	now, err := env.Reader.Trials().Status(ctx)
	if err != nil {
		return "", env.ExplainReadError(err)
	}
	if t := now.Trial; t != nil {
		return failover.TrialRecord{Set: t.Set, Was: t.Was}.Changes(), nil
	}
	events, err := env.Reader.ClusterHistory(ctx, command.MaxEvents)
	if err != nil {
		return "", env.ExplainReadError(err)
	}
	last := failover.LastConfirmed(events)
	if last == nil {
		return "", errors.New("nothing to revert: no trial is running, and the history has no confirmed trial that can be reverted")
	}
	return last.Changes(), nil
}

type tuneHistoryCmd struct{}

// Run lists the trials and their outcomes, oldest first.
func (c *tuneHistoryCmd) Run(ctx context.Context, env *command.Env) error {
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	events, err := env.Reader.ClusterHistory(ctx, command.MaxEvents)
	if err != nil {
		return env.ExplainReadError(err)
	}
	trials := slices.DeleteFunc(slices.Clone(events), func(e failover.Event) bool { return e.Trial == nil })
	if len(trials) == 0 {
		return env.Print([]failover.Event{}, "the history has no trials of settings\n")
	}
	var b strings.Builder
	for i, e := range trials {
		if e.Kind != failover.EventTrial {
			continue // An end event is printed together with its start event.
		}
		display.WriteWrapped(&b, "    ", "%s  %s", e.At.UTC().Format("2006-01-02 15:04:05Z"), e.Reason)
		end := slices.IndexFunc(trials[i:], func(o failover.Event) bool { return o.Trial.ID == e.Trial.ID && o.Kind != failover.EventTrial })
		switch {
		case end < 0:
			b.WriteString("    in progress: see pgctl status\n")
		case trials[i+end].Kind == failover.EventConfirmed:
			b.WriteString("    confirmed\n")
		default:
			display.WriteWrapped(&b, "    ", "    reverted: %s", trials[i+end].Reason)
		}
	}
	return env.Print(trials, b.String())
}

// trialDecider confirms or reverts a trial. It is called once, when all nodes have the trial's settings.
type trialDecider func(context.Context, *command.Env, failover.Trial) error

// followTrial prints the progress of a trial and returns the event that ends the trial. Unless decide is nil,
// followTrial calls it when the trial awaits confirmation.
func followTrial(ctx context.Context, env *command.Env, t failover.Trial, decide trialDecider) (failover.Event, error) {
	tick := time.NewTicker(command.PollInterval)
	defer tick.Stop()
	lastText := ""
	for {
		now, err := env.Reader.Trials().Status(ctx)
		isRunning := now.Trial != nil && now.Trial.ID == t.ID
		if err == nil && !isRunning {
			if e, ended := findTrialEnd(ctx, env, t.ID); ended {
				return e, nil
			}
		}
		if err == nil && isRunning && !now.Trial.Since.Before(t.Since) { // Ignore stale state from a lagging node.
			t = *now.Trial
			if text := trialText(t); text != lastText {
				lastText = text
				fmt.Fprintf(env.Err, "%s  %s\n", time.Now().Format(time.TimeOnly), text)
			}
			if t.Phase == failover.TrialConfirm && decide != nil {
				decide.run(ctx, env, t)
				decide = nil
			}
		}
		select {
		case <-ctx.Done():
			return failover.Event{}, errors.New(interruptedTrialText(t))
		case <-tick.C:
		}
	}
}

// run calls d, and prints its error instead of returning it, so that followTrial keeps following the trial.
func (d trialDecider) run(ctx context.Context, env *command.Env, t failover.Trial) {
	if err := d(ctx, env, t); err != nil && ctx.Err() == nil {
		fmt.Fprintf(env.Err, "not confirmed: %v\n", err)
	}
}

// findTrialEnd returns the event that ended a trial, if the responding node has that event.
func findTrialEnd(ctx context.Context, env *command.Env, id uint64) (failover.Event, bool) {
	events, err := env.Reader.ClusterHistory(ctx, command.MaxEvents)
	i := slices.IndexFunc(events, func(e failover.Event) bool {
		return e.Trial != nil && e.Trial.ID == id && e.Kind != failover.EventTrial
	})
	if err != nil || i < 0 {
		return failover.Event{}, false
	}
	return events[i], true
}

// interruptedTrialText explains how the trial continues after pgctl was interrupted.
func interruptedTrialText(t failover.Trial) string {
	switch t.Phase { //nolint:exhaustive // all other phases share the text below
	case failover.TrialBack: // The settings are being reverted.
		return "interrupted: the cluster reverts the settings without pgctl\nRun pgctl tune history to see the outcome"
	case failover.TrialConfirm:
		return fmt.Sprintf("interrupted: the settings are reverted at %s unless you confirm them\n"+
			"Run pgctl tune confirm to keep the settings, or pgctl tune undo to revert them now", t.Until.Local().Format(time.TimeOnly))
	}
	return fmt.Sprintf("interrupted: the cluster continues the trial, and reverts the settings %s after all nodes have them unless you confirm them\n"+
		"Run pgctl tune confirm once all nodes have the settings, or pgctl tune undo to revert them now", t.Within)
}
