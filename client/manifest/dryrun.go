package manifest

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/applyplan"
)

// dryRun validates each step with a dry run on the cluster. A dry run does not see the effects of earlier steps, so a
// refusal is only a warning if an earlier step may resolve it. dryRun also sets the Warnings and the Impact of each step.
func dryRun(ctx context.Context, steps []Step) error {
	note := experiment.NoteOf(ctx)
	note.DryRun = true
	for i := range steps {
		step := &steps[i]
		note.Impact = &step.Impact
		warnings, err := step.Take(experiment.WithNote(ctx, note))
		if domain := step.Impact.ApprovalDomain; domain != "" && len(warnings) == 0 { // Steps for segments and domains return no warnings.
			warnings = []string{"approval: the domain " + domain + " guards an affected flag, so the change takes effect only after a colleague approves it"}
		}
		step.Warnings = step.planned.AddWarnings(warnings)
		refusal, refused := errors.AsType[*client.Problem](err)
		isNeeded := func(earlier Step) bool { return step.planned.DependsOn(earlier.planned) }
		switch {
		case err == nil:
		case refused && refusal.Type == client.ProblemSlotsTaken && step.planned.Kind == applyplan.KindExperiment: // The planner has checked the slots.
		case refused && refusal.Type != client.ProblemBias && slices.ContainsFunc(steps[:i], isNeeded):
			step.Warnings = append(step.Warnings, "preview: the step depends on an earlier step, so its impact is unknown, and the cluster may refuse the step")
		default:
			return fmt.Errorf("nothing was changed, because this step would fail: %s: %w", step.What, err)
		}
	}
	return nil
}
