package wire

import (
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// ProposalOutcome is how a proposal ended without an approval.
type ProposalOutcome string

// Outcomes of proposals.
const (
	ProposalRejected  ProposalOutcome = "rejected"  // by another user
	ProposalWithdrawn ProposalOutcome = "withdrawn" // by its author
	ProposalReplaced  ProposalOutcome = "replaced"  // by a later proposal
	ProposalDiscarded ProposalOutcome = "discarded" // because the flag was changed directly, or deleted
)

// ClosedFlagProposal is a proposed change of a flag that never took effect.
type ClosedFlagProposal struct {
	experiment.FlagProposal

	Outcome  ProposalOutcome `json:"outcome"` // How the proposal ended: rejected, withdrawn, replaced or discarded.
	ClosedBy string          `json:"closed_by,omitempty"`
	Comment  string          `json:"comment,omitempty"` // The reason that the closing request gave.
	ClosedAt time.Time       `json:"closed_at"`
}

// ClosedFlagProposals lists the closed proposals of a flag. The newest proposal is first.
type ClosedFlagProposals struct {
	Proposals []ClosedFlagProposal `json:"proposals"`
}

// RestoreRequest names the earlier version to restore.
//
//openapi:closed
type RestoreRequest struct {
	Version int64 `json:"version"`
}
