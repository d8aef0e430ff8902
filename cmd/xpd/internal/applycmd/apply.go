package applycmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client/manifest"
	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/targeting"
)

// Validate checks definition files without contacting a cluster.
type Validate struct {
	Files []string `arg:"" placeholder:"PATH" help:"Definition files, or directories with .yaml, .yml and .json files."`
	JSON  bool     `help:"Print the result as JSON."`
}

// Run prints each problem with its line number, and exits with 1 if there is any.
func (c *Validate) Run(s command.Streams) error {
	_, problems := manifest.Read(c.Files, targeting.Rules())
	if c.JSON {
		if err := output.JSON(s.Out, append([]manifest.Problem{}, problems...)); err != nil {
			return err
		}
	} else {
		for _, p := range problems {
			fmt.Fprintln(s.Out, p)
		}
	}
	if len(problems) > 0 {
		return command.ExitError{Code: 1}
	}
	if !c.JSON {
		fmt.Fprintln(s.Out, "no problems found")
	}
	return nil
}

// Apply updates a cluster to match definition files.
type Apply struct {
	Files   []string      `short:"f" name:"file" required:"" sep:"none" placeholder:"PATH" help:"Definition file, or directory with .yaml, .yml and .json files. Repeatable."`
	Yes     bool          `short:"y" help:"Skip the confirmation prompt."`
	DryRun  bool          `help:"Show the changes without applying them. Exits with 2 if there are changes, and with 1 if the changes would be rejected."`
	JSON    bool          `help:"Print the result as JSON, and never prompt."`
	Timeout time.Duration `default:"5m" placeholder:"DURATION" help:"Maximum time to wait."`

	AcceptBias bool   `help:"Allow changes that make new units incomparable with earlier units. Every report then shows a warning."`
	Reason     string `placeholder:"TEXT" help:"Reason for the change, recorded in the version history of each changed object."`

	clientflags.Flags `envprefix:"XPD_"`
}

// Run shows the planned steps, asks for confirmation and applies them. A failure does not revert earlier steps, and
// repeating the command continues with the remaining steps.
func (c *Apply) Run(ctx context.Context, s command.Streams) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	ctx = experiment.WithNote(ctx, experiment.Note{Reason: c.Reason, AcceptBias: c.AcceptBias})
	want, problems := manifest.Read(c.Files, targeting.Rules())
	if len(problems) > 0 {
		for _, p := range problems {
			fmt.Fprintln(s.Err, p)
		}
		return errors.New("the definition files have errors, so nothing was changed: fix the errors above and run the command again")
	}
	conn, service, err := command.OpenService(c.Flags, s)
	if err != nil {
		return err
	}
	steps, err := manifest.Plan(ctx, service, want)
	if err != nil {
		return conn.Explain(err)
	}
	if err := c.printPlan(s, steps); err != nil {
		return err
	}
	switch {
	case len(steps) == 0:
		return nil
	case c.DryRun:
		return command.ExitError{Code: command.ExitChanges}
	case !c.Yes && !c.JSON && !command.Confirm(s, "Apply these changes?"):
		return errors.New("not confirmed: nothing was changed")
	}
	return c.applySteps(ctx, s, steps, conn.Explain)
}

// applySteps takes the steps and prints their outcomes. A step that waits for approval is no error, but a step that was not taken is.
func (c *Apply) applySteps(ctx context.Context, s command.Streams, steps []manifest.Step, explain func(error) error) (err error) {
	labels := map[manifest.Outcome]string{
		manifest.Applied: "done:", manifest.Waiting: "waiting for approval:", manifest.Deferred: "deferred:", manifest.Failed: "failed:",
	}
	manifest.Apply(ctx, steps, func(step manifest.Step, result manifest.Result) {
		if result.Outcome == manifest.Failed {
			err = fmt.Errorf("%s: %w", step.What, explain(result.Err))
			return
		}
		if result.Outcome == manifest.Deferred && err == nil {
			err = fmt.Errorf("%s: the step was deferred, because it depends on a change that is waiting for approval: "+
				"run the command again after the approval", step.What)
		}
		for _, w := range result.Warnings {
			if c.JSON || !slices.Contains(step.Warnings, w) { // The text output has already shown the plan's warnings.
				fmt.Fprintf(s.Err, "warning: %s: %s\n", step.What, w)
			}
		}
		if !c.JSON {
			fmt.Fprintln(s.Out, labels[result.Outcome], step.What)
		}
	})
	return err
}

func (c *Apply) printPlan(s command.Streams, steps []manifest.Step) error {
	if c.JSON {
		return output.JSON(s.Out, append([]manifest.Step{}, steps...))
	}
	if len(steps) == 0 {
		fmt.Fprintln(s.Out, "no changes: the cluster already matches the files")
	}
	for _, step := range steps {
		fmt.Fprintln(s.Out, step.What)
		for _, line := range step.Changes {
			fmt.Fprintln(s.Out, "   ", line)
		}
		display.PrintImpact(s.Out, "    ", step.Impact)
		for _, w := range step.Warnings {
			fmt.Fprintln(s.Out, "    warning:", w)
		}
	}
	return nil
}
