package failovercmd

import (
	"context"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
)

// Pause is the command pgctl pause, which pauses automatic failover.
type Pause struct {
	For time.Duration `default:"1h" placeholder:"DURATION" help:"Time after which automatic failover resumes."`
	Yes bool          `short:"y" help:"Skip the confirmation prompt."`
	command.DryRunFlag
	command.ReasonFlag
}

// Run pauses automatic failover after a confirmation.
func (c *Pause) Run(ctx context.Context, env *command.Env) error {
	if c.DryRun {
		return env.DryRun(ctx, fmt.Sprint("pause automatic failover for ", c.For))
	}
	if !c.Yes {
		if err := env.Confirm(ctx, "Pause automatic failover for %s?\nIf the primary fails during the pause, writes block until the pause ends.", c.For); err != nil {
			return err
		}
	}
	ctx, cancel := env.WithTimeout(ctx, command.ChangeTimeout)
	defer cancel()
	p, err := env.Writer.PauseCluster(ctx, c.For, c.Reason)
	if err != nil {
		return command.ExplainChangeError(err)
	}
	return env.Print(p, fmt.Sprintf("automatic failover is paused until %s\n", p.Until.UTC().Format(display.TimeLayout)))
}

// Resume is the command pgctl resume, which resumes automatic failover.
type Resume struct {
	command.NoConfirmFlag
	command.DryRunFlag
	command.ReasonFlag
}

// Run ends a pause.
func (c *Resume) Run(ctx context.Context, env *command.Env) error {
	if c.DryRun {
		return env.DryRun(ctx, "resume automatic failover", command.RequirePause)
	}
	ctx, cancel := env.WithTimeout(ctx, command.ChangeTimeout)
	defer cancel()
	if err := env.Writer.ResumeCluster(ctx, c.Reason); err != nil {
		return command.ExplainChangeError(err)
	}
	return env.Print(struct{}{}, "automatic failover has resumed\n")
}
