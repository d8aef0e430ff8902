package main

import (
	"context"
	"fmt"
	"time"
)

type pauseCmd struct {
	For time.Duration `default:"1h" placeholder:"DURATION" help:"Time after which automatic failover resumes."`
	Yes bool          `short:"y" help:"Skip the confirmation prompt."`
	dryRunFlag
	reasonFlag
}

// Run pauses automatic failover after a confirmation.
func (c *pauseCmd) Run(ctx context.Context, env *env) error {
	if c.DryRun {
		return env.dryRun(ctx, fmt.Sprint("pause automatic failover for ", c.For))
	}
	if !c.Yes {
		if err := env.confirm(ctx, "Pause automatic failover for %s?\nIf the primary fails during the pause, writes block until the pause ends.", c.For); err != nil {
			return err
		}
	}
	ctx, cancel := env.withTimeout(ctx, changeTimeout)
	defer cancel()
	p, err := env.writer.PauseCluster(ctx, c.For, c.Reason)
	if err != nil {
		return explainChangeError(err)
	}
	return env.print(p, fmt.Sprintf("automatic failover is paused until %s\n", p.Until.UTC().Format(timeLayout)))
}

type resumeCmd struct {
	noConfirmFlag
	dryRunFlag
	reasonFlag
}

// Run ends a pause.
func (c *resumeCmd) Run(ctx context.Context, env *env) error {
	if c.DryRun {
		return env.dryRun(ctx, "resume automatic failover", requirePause)
	}
	ctx, cancel := env.withTimeout(ctx, changeTimeout)
	defer cancel()
	if err := env.writer.ResumeCluster(ctx, c.Reason); err != nil {
		return explainChangeError(err)
	}
	return env.print(struct{}{}, "automatic failover has resumed\n")
}
