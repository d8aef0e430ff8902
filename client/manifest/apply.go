package manifest

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// Outcome says what became of a Step.
type Outcome int

// Outcomes of steps.
const (
	Applied  Outcome = iota + 1
	Waiting          // the step is stored as a proposal or a change request, and takes effect when another user approves it
	Deferred         // the step was not taken, because it depends on a step that has not taken effect
	Failed
)

// Result is the outcome of one Step.
type Result struct {
	Outcome  Outcome
	Warnings []string
	Err      error // set if the outcome is Failed
}

// Apply takes the steps in order, and calls report after each step. It continues after a step that waits for approval, and stops after
// a step that fails.
func Apply(ctx context.Context, steps []Step, report func(Step, Result)) {
	var pending []Step
	for _, step := range steps {
		result := Result{Outcome: Deferred}
		waitsFor := func(earlier Step) bool {
			return step.planned.WaitsFor(earlier.planned, step.Impact.ApprovalDomain != "")
		}
		if !slices.ContainsFunc(pending, waitsFor) {
			result = step.takeOrRequest(ctx)
		}
		if report(step, result); result.Outcome == Failed {
			return
		}
		if result.Outcome != Applied {
			pending = append(pending, step)
		}
	}
}

func (s Step) takeOrRequest(ctx context.Context) Result {
	note := experiment.NoteOf(ctx)
	note.Impact = new(experiment.Impact)
	warnings, err := s.Take(experiment.WithNote(ctx, note))
	isProposal := func(warning string) bool { return strings.HasPrefix(warning, "approval: the domain ") } // Earlier nodes return no impact.
	switch refusal, refused := errors.AsType[*client.Problem](err); {
	case refused && refusal.Field == "change_request":
		return Result{Outcome: Waiting, Warnings: []string{refusal.Detail}}
	case err != nil:
		return Result{Outcome: Failed, Err: err}
	case note.Impact.ApprovalDomain != "" || slices.ContainsFunc(warnings, isProposal):
		return Result{Outcome: Waiting, Warnings: warnings}
	}
	return Result{Outcome: Applied, Warnings: warnings}
}
