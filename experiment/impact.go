package experiment

import (
	"fmt"
	"time"
)

// Impact says which feature flags a change of the definitions affects. It errs on the side of caution: a listed flag may turn out
// to change for nobody, but a flag that is not listed changes for nobody.
type Impact struct {
	Flags []FlagImpact `json:"flags"` // Sorted by key.
	// The flags whose later changes would no longer need approval. Sorted.
	Unguarded []string `json:"unguarded,omitempty"`
	// The domain that requires another user to approve the change. Absent if the change takes effect at once.
	ApprovalDomain string `json:"approval_domain,omitempty"`
	// The approvals, proposals and change requests that end with the change, because they would now have an impact that nobody has reviewed.
	Canceled []CanceledReview `json:"canceled,omitempty"`
	// A warning that the change ends a kill switch or a pause that a guardrail has caused, with the guardrail's reason.
	Guardrail string `json:"guardrail,omitempty"`
	// What the approver of a waiting change should know, such as an earlier rejection of the same change.
	Warnings []string `json:"warnings,omitempty"`
}

// CanceledReview is a change request, or else the approval of an experiment or the proposal for a flag, that another change ends.
type CanceledReview struct {
	Kind    string `json:"kind"` // The kind of the reviewed object: experiment, flag or segment.
	Key     string `json:"key"`
	Request int64  `json:"request,omitempty"` // The ID of the change request.
	Flag    string `json:"flag"`              // A flag on which the impact would differ.
}

// Describe names the review, and gives the reason for its end.
func (r CanceledReview) Describe() string {
	review := "the approval of the experiment " + r.Key
	if r.Request != 0 {
		review = fmt.Sprintf("change request %d for the %s %s", r.Request, r.Kind, r.Key)
	} else if r.Kind == "flag" {
		review = "the proposal for the flag " + r.Key
	}
	return review + ", which would now give other units a value of the flag " + r.Flag
}

// FlagImpact says how a change affects the values of one feature flag.
type FlagImpact struct {
	Flag     string      `json:"flag"`
	Owner    string      `json:"owner,omitempty"`
	UnitType string      `json:"unit_type,omitempty"`
	Pairs    []ValuePair `json:"pairs,omitempty"`   // Every pair of an old and a new value.
	Moves    []ValueMove `json:"moves,omitempty"`   // The groups of units. Each pair has at least one move.
	Omitted  int         `json:"omitted,omitempty"` // The number of further moves that are not listed.

	// The change needs no approval, because it only ends a rollout or a treatment, or moves units to a safe value or a control's value.
	Rollback       bool     `json:"rollback,omitempty"`
	ApprovalDomain string   `json:"approval_domain,omitempty"` // The domain that guards the flag, if any.
	Biases         []string `json:"biases,omitempty"`          // The experiments whose enrolled units a rule excludes or readmits.
	Overridden     []string `json:"overridden,omitempty"`      // The targeted rules that the changed experiment newly overrides.
	// The values that units get from later rules or domains because they leave the changed experiment. Rollbacks are not listed.
	Reached []string `json:"reached,omitempty"`
	// The scheduled steps of the rules above the starting experiment, which will exclude or readmit enrolled units.
	BiasingSteps []string `json:"biasing_steps,omitempty"`
}

// ValueMove is a group of units that gets another value of a flag.
type ValueMove struct {
	From       Value  `json:"from,omitzero"` // Absent if the flag did not exist.
	To         Value  `json:"to,omitzero"`   // Absent if the flag is deleted.
	FromSource string `json:"from_source"`   // Where the old value comes from, such as "rule 2".
	ToSource   string `json:"to_source"`

	Audience string    `json:"audience"`          // The units among which the group lies, such as "all units".
	Percent  float64   `json:"percent"`           // An upper bound of the group's share of the audience.
	At       time.Time `json:"at,omitzero"`       // The scheduled step from which the values differ. Absent if they differ at once.
	Dormant  bool      `json:"dormant,omitempty"` // The values differ only after a kill switch is toggled or an experiment is resumed.
}

// Describe returns the move in one line, without its time.
func (m ValueMove) Describe() string {
	text := describeValues(m.From, m.To, m.FromSource, m.ToSource) + " for "
	if m.Percent < 100 {
		text += fmt.Sprintf("up to %g %% of ", m.Percent)
	}
	if text += m.Audience; m.Dormant {
		text += dormantNote
	}
	return text
}

// HoldValue returns the value of the flag f for a unit from which e withholds its treatments, given the value v that the flag's later
// rules give the unit.
func (e *Experiment) HoldValue(f FlagDefinition, v Value) Value {
	if e.replacesValue(f, v) {
		v, _ = e.findHeldValue(f)
	}
	return v
}

// ImpactRecord is an entry in the history of the values that a feature flag serves.
type ImpactRecord struct {
	FlagImpact

	At     time.Time `json:"at"`
	Author string    `json:"author,omitempty"`
	Reason string    `json:"reason,omitempty"`
	Kind   string    `json:"kind"` // The kind of the object that was changed: flag, experiment, segment or domain.
	Key    string    `json:"key"`  // The key of that object.
}

// ChangeRequest is a change of an experiment, a segment or a domain that affects a guarded flag, or the release of a flag's kill
// switch. The change takes effect when another user approves it.
type ChangeRequest struct {
	ID      int64     `json:"id"`
	Kind    string    `json:"kind"` // experiment, segment, domain or flag
	Key     string    `json:"key"`
	Changes []Change  `json:"changes,omitempty"`
	Impact  Impact    `json:"impact"`
	Author  string    `json:"author"`
	Reason  string    `json:"reason,omitempty"`
	At      time.Time `json:"at"`

	// pending, approved, rejected, replaced (by a later request) or outdated (by another change of the same object).
	Status     string `json:"status"`
	ClosedBy   string `json:"closed_by,omitempty"`
	Comment    string `json:"comment,omitempty"`     // The reason that ClosedBy gave.
	MayApprove bool   `json:"may_approve,omitempty"` // The caller may approve the request.
	MayReject  bool   `json:"may_reject,omitempty"`
}

// IsPending reports whether the request is waiting for approval.
func (r ChangeRequest) IsPending() bool { return r.Status == "pending" }

// Usage lists the sorted keys of the definitions that depend on a segment or a domain, directly or indirectly.
type Usage struct {
	Flags       []string `json:"flags,omitempty"`
	Experiments []string `json:"experiments,omitempty"` // Archived experiments do not count.
	Segments    []string `json:"segments,omitempty"`
	Proposals   []string `json:"proposals,omitempty"` // The flags whose pending proposal depends on the segment or the domain.
}

// TargetUsage holds the usage of each segment and each domain that is in use, by key.
type TargetUsage struct {
	Segments map[string]Usage `json:"segments"`
	Domains  map[string]Usage `json:"domains"`
}
