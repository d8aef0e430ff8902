package wire

import "github.com/xpd-platform/xpd/experiment"

// FlagApproval names the proposal that the approver has reviewed.
//
//openapi:closed
type FlagApproval struct {
	Proposal int64 `json:"proposal"` // The ID of the flag's pending proposal.
}

// FlagExplanations holds a unit's values of feature flags, each with the checks that led to the value.
type FlagExplanations struct {
	Flags    []experiment.FlagDecision `json:"flags"`
	Warnings []string                  `json:"warnings,omitempty"` // Possible mistakes in the request.
}

// ShipRequest ships a treatment to the tested audience, as a rule of each flag that the treatment sets. If the treatment is
// already shipped, the rules keep the percentage and the schedule that the request omits, but a lower percentage cancels the schedule.
//
//openapi:closed
type ShipRequest struct {
	Treatment string `json:"treatment"`
	experiment.Rollout
}
