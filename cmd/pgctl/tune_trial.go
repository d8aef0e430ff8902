package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
)

type tuneConfirmCmd struct {
	noConfirmFlag
	reasonFlag
}

// Run lets the settings stay that are tried.
func (c *tuneConfirmCmd) Run(ctx context.Context, env *env) error {
	ctx, cancel := env.within(ctx, changeTime)
	defer cancel()
	if err := client.ConfirmSettings(ctx, env.act, c.Reason); err != nil {
		return notDone(err)
	}
	return env.print(struct{}{}, "confirmed: the settings stay\n")
}

type tuneUndoCmd struct {
	Yes bool `short:"y" help:"Do not ask."`
	reasonFlag
}

// Run takes back what is tried, or was applied last.
func (c *tuneUndoCmd) Run(ctx context.Context, env *env) error {
	what, err := c.what(ctx, env)
	if err != nil {
		return err
	}
	if !c.Yes {
		if err := env.confirmed(ctx, "Take this back?\n%s\nWhat needs a restart restarts PostgreSQL, one node after the other.", what); err != nil {
			return err
		}
	}
	begin, cancel := env.within(ctx, changeTime)
	defer cancel()
	trial, err := client.UndoSettings(begin, env.act, c.Reason)
	if err != nil {
		return notDone(err)
	}
	if trial == nil {
		return env.print(struct{}{}, "taken back\n")
	}
	event, err := followTrial(ctx, env, *trial, nil)
	if err != nil {
		return err
	}
	return env.print(event, outcomeText(event))
}

// what says what would be taken back.
func (c *tuneUndoCmd) what(ctx context.Context, env *env) (string, error) {
	ctx, cancel := env.within(ctx, askTime)
	defer cancel()
	now, err := client.SettingsTrial(ctx, env.ask)
	if err != nil {
		return "", env.unanswered(err)
	}
	if t := now.Trial; t != nil {
		return failover.TrialRecord{Set: t.Set, Was: t.Was}.Changes(), nil
	}
	events, err := env.ask.ClusterHistory(ctx, maxEvents)
	if err != nil {
		return "", env.unanswered(err)
	}
	last := failover.LastConfirmed(events)
	if last == nil {
		return "", errors.New("nothing was applied that could be taken back")
	}
	return last.Changes(), nil
}

type tuneHistoryCmd struct{}

// Run lists what was tried, with its outcome, oldest first.
func (c *tuneHistoryCmd) Run(ctx context.Context, env *env) error {
	ctx, cancel := env.within(ctx, askTime)
	defer cancel()
	events, err := env.ask.ClusterHistory(ctx, maxEvents)
	if err != nil {
		return env.unanswered(err)
	}
	trials := slices.DeleteFunc(slices.Clone(events), func(e failover.Event) bool { return e.Trial == nil })
	if len(trials) == 0 {
		return env.print([]failover.Event{}, "no settings were tried yet\n")
	}
	var b strings.Builder
	for i, e := range trials {
		if e.Kind != failover.EventTrial {
			continue // told with its beginning
		}
		sentence(&b, "    ", "%s  %s", e.At.UTC().Format("2006-01-02 15:04:05Z"), e.Reason)
		end := slices.IndexFunc(trials[i:], func(o failover.Event) bool { return o.Trial.ID == e.Trial.ID && o.Kind != failover.EventTrial })
		switch {
		case end < 0:
			b.WriteString("    under way: pgctl status\n")
		case trials[i+end].Kind == failover.EventConfirmed:
			b.WriteString("    confirmed\n")
		default:
			sentence(&b, "    ", "    taken back: %s", trials[i+end].Reason)
		}
	}
	return env.print(trials, b.String())
}

// decision is what is done, once, when all nodes have what is tried.
type decision func(context.Context, *env, failover.Trial) error

// followTrial tells what a trial is at until it has ended, and returns the event of its end.
func followTrial(ctx context.Context, env *env, t failover.Trial, decide decision) (failover.Event, error) {
	tick := time.NewTicker(follow)
	defer tick.Stop()
	told := ""
	for {
		now, err := client.SettingsTrial(ctx, env.ask)
		if err == nil && (now.Trial == nil || now.Trial.ID != t.ID) {
			if e, ended := endOfTrial(ctx, env, t.ID); ended {
				return e, nil
			}
		}
		if err == nil && now.Trial != nil && now.Trial.ID == t.ID && !now.Trial.Since.Before(t.Since) { // else the node that answers is behind
			t = *now.Trial
			if text := trialText(t); text != told {
				told = text
				fmt.Fprintf(env.err, "%s  %s\n", time.Now().Format(time.TimeOnly), text)
			}
			if t.Phase == failover.TrialConfirm && decide != nil {
				decide.take(ctx, env, t)
				decide = nil
			}
		}
		select {
		case <-ctx.Done():
			return failover.Event{}, errors.New(withoutUs(t))
		case <-tick.C:
		}
	}
}

func (d decision) take(ctx context.Context, env *env, t failover.Trial) {
	if err := d(ctx, env, t); err != nil && ctx.Err() == nil {
		fmt.Fprintf(env.err, "not confirmed: %v\n", err)
	}
}

// endOfTrial returns the event that a trial ended with, if the node that answers knows it.
func endOfTrial(ctx context.Context, env *env, id uint64) (failover.Event, bool) {
	events, err := env.ask.ClusterHistory(ctx, maxEvents)
	i := slices.IndexFunc(events, func(e failover.Event) bool {
		return e.Trial != nil && e.Trial.ID == id && e.Kind != failover.EventTrial
	})
	if err != nil || i < 0 {
		return failover.Event{}, false
	}
	return events[i], true
}

// withoutUs says what happens after pgctl was interrupted.
func withoutUs(t failover.Trial) string {
	switch t.Phase { //nolint:exhaustive // the others are alike
	case failover.TrialBack:
		return "interrupted: the cluster takes the settings back without pgctl\npgctl tune history shows the end"
	case failover.TrialConfirm:
		return fmt.Sprintf("interrupted: the settings go back at %s unless you confirm them\n"+
			"pgctl tune confirm keeps them, pgctl tune undo takes them back now", t.Until.Local().Format(time.TimeOnly))
	}
	return fmt.Sprintf("interrupted: the cluster goes on with the trial, and takes the settings back %s after all nodes have them unless you confirm them\n"+
		"pgctl tune confirm keeps them then, pgctl tune undo takes them back now", t.Within)
}
