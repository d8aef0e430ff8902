package wire

import "github.com/xpd-platform/xpd/experiment"

// PendingApprovals lists the experiments that are waiting for approval, sorted by key.
//
//openapi:inline
type PendingApprovals struct {
	Pending []experiment.PendingApproval `json:"pending"`
}

// RejectionRequest rejects a version of an experiment.
//
//openapi:closed
type RejectionRequest struct {
	Comment string `json:"comment" jsonschema:"minLength=1,maxLength=2000"` // What the author should change, as plain text.
}

// ConclusionRequest sets the conclusion of a run.
//
//openapi:closed
type ConclusionRequest struct {
	Text string `json:"text" jsonschema:"minLength=1,maxLength=5000"` // Plain text, which may have several lines.
}

// Conclusions lists the conclusions of an experiment, sorted by run.
//
//openapi:inline
type Conclusions struct {
	Conclusions []experiment.Conclusion `json:"conclusions"`
}
