package applycmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/manifest"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/experiment/wire"
)

// applyToOlderCluster sends one request for each step. A failure does not revert earlier steps, and repeating the command continues
// with the remaining steps.
func (c *Apply) applyToOlderCluster(ctx context.Context, s command.Streams, service *client.Client, want manifest.Set) error {
	if c.Merge || c.Prefer != "" {
		return errors.New("nothing was changed, because the node runs release 0.5 or earlier, which cannot merge: upgrade the cluster")
	}
	if len(want.Exported) > 0 {
		fmt.Fprintln(s.Err, "warning: the node runs release 0.5 or earlier, so the files replace the cluster's own changes, such as rollbacks")
	}
	steps, err := manifest.Plan(ctx, service, want)
	if err != nil {
		return err
	}
	var plan manifest.Change
	for _, step := range steps {
		plan.Steps = append(plan.Steps, wire.ApplyStep{What: step.What, Changes: step.Changes, Warnings: step.Warnings, Impact: step.Impact})
	}
	if err := c.printPlan(s, plan); err != nil {
		return err
	}
	if err := c.confirm(s, len(steps)); err != nil {
		return err
	}
	outcomes := [...]string{manifest.Applied: wire.StepApplied, manifest.Waiting: wire.StepWaiting, manifest.Deferred: wire.StepDeferred}
	manifest.Apply(ctx, steps, func(step manifest.Step, result manifest.Result) {
		if result.Outcome == manifest.Failed {
			err = fmt.Errorf("%s: %w", step.What, result.Err)
			return
		}
		taken := wire.ApplyStep{What: step.What, Warnings: result.Warnings, Outcome: outcomes[result.Outcome]}
		if deferral := c.printOutcome(s, taken, step.Warnings); err == nil {
			err = deferral
		}
	})
	return err
}
