package manifest

import (
	"context"
	"errors"
	"slices"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

// Options say how a set is merged with the changes that were made in the cluster. See wire.ApplyOptions.
type Options struct {
	Merge  bool
	Prefer string
}

// Change is a set of definitions whose effect the cluster has computed.
type Change struct {
	client.ApplyResult

	client  *client.Client
	request client.ApplyRequest
}

// ErrOlderCluster means that the cluster cannot apply a set as one change. Plan and Apply work with such a cluster.
var ErrOlderCluster = errors.New("the cluster runs release 0.5 or earlier")

// Preview returns the effect that want would have now, and changes nothing. It returns ErrOlderCluster, or a *client.Problem if the
// cluster would refuse a step. A Change with conflicts cannot be applied.
func Preview(ctx context.Context, c *client.Client, want Set, o Options) (Change, error) {
	request := client.ApplyRequest{DefinitionSet: want.encode()}
	request.Exported, request.Merge, request.Prefer = want.Exported, o.Merge, o.Prefer
	note := experiment.NoteOf(ctx)
	note.DryRun = true
	ctx = experiment.WithNote(ctx, note)
	result, err := c.ApplyDefinitions(ctx, request)
	probeErr := err
	if hasProblem(err, client.ProblemTooLarge) { // An older node checks its lower limit before it looks for the route.
		_, probeErr = c.ApplyDefinitions(ctx, client.ApplyRequest{})
	}
	if hasProblem(probeErr, client.ProblemNoRoute) {
		return Change{}, ErrOlderCluster
	}
	request.Expect, request.ID = result.Digest, uuid.NewString()
	return Change{ApplyResult: result, client: c, request: request}, err
}

// CombinedImpact returns the part of the change's impact that no single step shows, because several steps affect the same flag.
func (c Change) CombinedImpact() (combined experiment.Impact) {
	steps := map[string]int{}
	for _, step := range c.Steps {
		for _, f := range step.Impact.Flags {
			if step.Outcome == wire.StepApplied {
				steps[f.Flag]++
			}
		}
	}
	combined.Flags = slices.DeleteFunc(slices.Clone(c.Impact.Flags), func(f experiment.FlagImpact) bool { return steps[f.Flag] == 1 })
	return combined
}

// Apply makes the change, or changes nothing if the effect would now differ from the preview. Call it for a change without steps too,
// because the cluster records the definitions as the base of the next merge.
func (c Change) Apply(ctx context.Context) (client.ApplyResult, error) {
	return c.client.ApplyDefinitions(ctx, c.request)
}

func hasProblem(err error, problemType string) bool {
	p, ok := errors.AsType[*client.Problem](err)
	return ok && p.Type == problemType
}
