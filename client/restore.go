package client

import (
	"context"
	"net/http"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

// ClosedFlagProposal is a proposed change of a flag that never took effect.
type ClosedFlagProposal = wire.ClosedFlagProposal

// ClosedProposals returns the proposals for a flag that were rejected, withdrawn, replaced or discarded, the newest first.
func (f Flags) ClosedProposals(ctx context.Context, key string) ([]ClosedFlagProposal, error) {
	out, err := fetch[wire.ClosedFlagProposals](ctx, f.c, call{method: http.MethodGet, path: targetPath(experiment.TargetFlag, key) + "/closed-proposals"})
	return out.Proposals, err
}

// Restore is like [Flags.Put] with the definition of an earlier version. current is the version to change, and 0 matches any version.
func (f Flags) Restore(ctx context.Context, key string, earlier, current int64) (experiment.FlagStatus, error) {
	return fetch[experiment.FlagStatus](ctx, f.c, newRestoreCall(ctx, experiment.TargetFlag, key, earlier, current))
}

func newRestoreCall(ctx context.Context, kind experiment.TargetKind, key string, earlier, current int64) call {
	q := call{method: http.MethodPost, path: targetPathWithNote(ctx, targetPath(kind, key)+"/restore"), in: wire.RestoreRequest{Version: earlier}}
	if current != 0 {
		q.ifMatch = etag(current)
	}
	return q
}

// ChangedSegment is a segment with the changes that a request made, or would make in a dry run.
type ChangedSegment struct {
	experiment.Segment

	Changes  []experiment.Change `json:"changes,omitempty"`
	Warnings []string            `json:"warnings,omitempty"`
}

// RestoreSegment is like [Targets.PutSegment] with the rule and the description of an earlier version. The ID list stays unchanged.
// current is the version to change, and 0 matches any version.
func (t Targets) RestoreSegment(ctx context.Context, key string, earlier, current int64) (ChangedSegment, error) {
	return fetch[ChangedSegment](ctx, t.c, newRestoreCall(ctx, experiment.TargetSegment, key, earlier, current))
}
