package wire

import "github.com/xpd-platform/xpd/experiment"

// FlagImpacts lists the latest changes of the values that a flag serves. The newest change is first.
type FlagImpacts struct {
	Impacts []experiment.ImpactRecord `json:"impacts"`
}

// ChangeRequests lists the pending change requests, followed by the latest closed ones. Each group starts with the newest request.
type ChangeRequests struct {
	Requests []experiment.ChangeRequest `json:"requests"`
}

// AppliedChange is the result of an approved change request.
type AppliedChange struct {
	Impact *experiment.Impact `json:"impact,omitempty"` // Absent if the change affects no flag, or was already applied.
}
