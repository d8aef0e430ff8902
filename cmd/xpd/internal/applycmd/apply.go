package applycmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/manifest"
	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/targeting"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/words"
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

	Merge  bool   `help:"Keep what has changed only in the cluster since the last apply. This is the default for exported files."`
	Prefer string `enum:",file,cluster" default:"" placeholder:"SIDE" help:"Merge, and let this side win the conflicts: file or cluster. Changes that do not conflict are merged as usual."`

	AcceptBias bool   `help:"Allow changes that make new units incomparable with earlier units. Every report then shows a warning."`
	Reason     string `placeholder:"TEXT" help:"Reason for the change, recorded in the version history of each changed object."`

	clientflags.Flags `envprefix:"XPD_"`
}

// Run shows the planned steps, asks for confirmation and applies the steps as one change.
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
	if len(want.Domains)+len(want.Segments)+len(want.Layers)+len(want.Metrics)+len(want.Flags)+len(want.Experiments) == 0 {
		return fmt.Errorf("there are no definitions in %s: check the path, and that the export has succeeded", strings.Join(c.Files, ", "))
	}
	conn, service, err := command.OpenService(c.Flags, s)
	if err != nil {
		return err
	}
	change, err := manifest.Preview(ctx, service, want, manifest.Options{Merge: c.Merge, Prefer: c.Prefer})
	if errors.Is(err, manifest.ErrOlderCluster) {
		err = c.applyToOlderCluster(ctx, s, service, want)
	} else if err == nil {
		err = c.applyChange(ctx, s, change)
	} else if p, ok := errors.AsType[*client.Problem](err); ok && p.Type == client.ProblemBias {
		err = errors.New(strings.Replace(p.Detail, "set accept_bias=1", "add --accept-bias", 1))
	}
	if p, ok := errors.AsType[*client.Problem](err); ok && strings.HasPrefix(p.Detail, "nothing was changed") {
		err = refusalError{p}
	}
	return conn.Explain(err)
}

// refusalError omits the HTTP request from the text of a problem, because the user has not chosen that request.
type refusalError struct{ problem *client.Problem }

func (e refusalError) Error() string { return e.problem.Detail }
func (e refusalError) Unwrap() error { return e.problem }

func (c *Apply) applyChange(ctx context.Context, s command.Streams, change manifest.Change) error {
	if len(change.Conflicts) > 0 {
		printDivergences(s.Err, "conflict:", change.Conflicts)
		return fmt.Errorf("nothing was changed, because the files have %s with changes made in this cluster: "+
			"add --prefer cluster to keep these changes, or --prefer file to replace them", words.CountNoun(len(change.Conflicts), "conflict"))
	}
	if err := c.printPlan(s, change); err != nil {
		return err
	}
	if err := c.confirm(s, len(change.Steps)); err != nil || c.DryRun {
		return err
	}
	result, err := change.Apply(ctx)
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Type == client.ProblemMergeConflict {
		return errors.New("nothing was changed, because a conflicting change was made since the preview: run the command again")
	}
	if err != nil {
		return err
	}
	for i, step := range result.Steps {
		if deferral := c.printOutcome(s, step, change.Steps[i].Warnings); err == nil {
			err = deferral
		}
	}
	return err
}

// confirm returns an error unless the steps may be applied, or there are none.
func (c *Apply) confirm(s command.Streams, steps int) error {
	switch {
	case steps == 0:
		return nil
	case c.DryRun:
		return command.ExitError{Code: command.ExitChanges}
	case !c.Yes && !c.JSON && !command.Confirm(s, "Apply these changes?"):
		return errors.New("not confirmed: nothing was changed")
	}
	return nil
}

// printOutcome prints what became of a step whose plan had the given warnings. A step that waits for approval is no error, but a step
// that was not taken is.
func (c *Apply) printOutcome(s command.Streams, step wire.ApplyStep, planned []string) error {
	for _, w := range step.Warnings {
		if c.JSON || !slices.Contains(planned, w) { // The text output has already shown the plan's warnings.
			fmt.Fprintf(s.Err, "warning: %s: %s\n", step.What, output.OneLine(w))
		}
	}
	if !c.JSON {
		labels := map[string]string{wire.StepApplied: "done:", wire.StepWaiting: "waiting for approval:", wire.StepDeferred: "deferred:"}
		fmt.Fprintln(s.Out, labels[step.Outcome], step.What)
	}
	if step.Outcome == wire.StepDeferred {
		reason := cmp.Or(strings.TrimPrefix(strings.Join(step.Warnings, "; "), "approval: "), "the step depends on a change that is waiting for approval")
		return fmt.Errorf("%s was deferred, so run the command again after the approval: %s", step.What, reason)
	}
	return nil
}

func (c *Apply) printPlan(s command.Streams, change manifest.Change) error {
	if c.JSON {
		printDivergences(s.Err, "kept:", change.Kept)
		return output.JSON(s.Out, append([]wire.ApplyStep{}, change.Steps...))
	}
	printDivergences(s.Out, "kept:", change.Kept)
	if len(change.Steps) == 0 && len(change.Kept) == 0 {
		fmt.Fprintln(s.Out, "no changes: the cluster already matches the files")
	} else if len(change.Steps) == 0 {
		fmt.Fprintln(s.Out, "no changes: the cluster already matches the files, apart from its own changes above")
	}
	for _, step := range change.Steps {
		fmt.Fprintln(s.Out, step.What)
		for _, line := range step.Changes {
			fmt.Fprintln(s.Out, "   ", line)
		}
		display.PrintImpact(s.Out, "    ", step.Impact)
		for _, w := range step.Warnings {
			fmt.Fprintln(s.Out, "    warning:", output.OneLine(w))
		}
	}
	if combined := change.CombinedImpact(); len(combined.Flags) > 0 {
		fmt.Fprintln(s.Out, "all steps together")
		display.PrintImpact(s.Out, "    ", combined)
	}
	return nil
}

func printDivergences(w io.Writer, label string, divergences []wire.Divergence) {
	for _, d := range divergences {
		fmt.Fprintln(w, label, output.OneLine(d.Object+": "+d.Describe()))
	}
}
