package experiment

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"
)

// AgreementError reports that a change needs approval first, or that an approval cannot be given.
type AgreementError struct{ Reason string }

func (e *AgreementError) Error() string { return e.Reason }

// Agreement is the approval of one version of an experiment.
type Agreement struct {
	Version int64     `json:"version"`
	By      string    `json:"by"`
	At      time.Time `json:"at"`
	Reason  string    `json:"reason,omitempty"`
	// The approver can no longer change the experiment, for example because their token was revoked. A lapsed approval does not
	// count.
	Lapsed bool `json:"lapsed,omitempty"`
}

// Review is the approval status of an experiment.
type Review struct {
	Domain  string `json:"domain,omitempty"` // The domain that requires approval. Absent if no approval is required.
	Version int64  `json:"version"`          // The current version of the experiment.
	Author  string `json:"author,omitempty"` // The author of that version, who cannot approve it.
	Waits   bool   `json:"waits"`            // The experiment needs approval before it can start, resume or be switched on.
	// The edits that need approval, made since the last version that was either approved, or running and not switched off.
	Changes    []Change    `json:"changes,omitempty"`
	Agreements []Agreement `json:"agreements"` // The approvals of all versions. The oldest approval is first.

	// For an experiment outside the domain: the name of a parameter that needs approval, because the domain or an experiment in
	// the domain also sets that parameter.
	Value string `json:"value,omitempty"`
	// Only shipping to everyone needs approval, because the experiment and the domain have no units in common.
	ShippingOnly bool `json:"shipping_only,omitempty"`

	// A warning that a guardrail has switched the experiment off or paused it, with the guardrail's reason.
	Guardrail string `json:"guardrail,omitempty"`

	Rejected   bool               `json:"rejected,omitempty"`   // An approver has rejected the current version, so the version cannot go live.
	Rejections []VersionRejection `json:"rejections,omitempty"` // The rejections of all versions. The oldest rejection is first.
}

// NewReview returns the approval status of an experiment, given all its versions, oldest first. domain is the key of the
// domain that requires approval, or "" if no approval is required.
func NewReview(domain string, versions []Version, agreements []Agreement) Review {
	current := versions[len(versions)-1]
	r := Review{Domain: domain, Version: current.Version, Agreements: append([]Agreement{}, agreements...)}
	if domain == "" || current.State == StateArchived {
		return r
	}
	r.Author = AuthorName(current.Author)
	if current.Run == nil {
		r.Waits = !isApproved(agreements, current.Version)
	} else {
		r.Changes, r.Waits = unapprovedChanges(versions, agreements)
		r.Guardrail = DescribeGuardrailStop(versions)
	}
	return r
}

// Review is NewReview for an experiment that is subject to the rule, and that may have rejections.
func (rule ApprovalRule) Review(versions []Version, agreements []Agreement, rejections []VersionRejection) Review {
	r := NewReview(rule.Domain, versions, dropRejected(agreements, rejections))
	r.Agreements, r.Rejections, r.Rejected = append([]Agreement{}, agreements...), rejections, isRejected(rejections, r.Version)
	if current := versions[len(versions)-1]; r.Rejected && (current.State != StateRunning || current.SwitchedOff) {
		r.Waits = true
	}
	if r.Value, r.ShippingOnly = rule.Value, rule.ShippingOnly; rule.ShippingOnly {
		r.Waits, r.Changes = false, nil
	}
	return r
}

func isApproved(agreements []Agreement, version int64) bool {
	return slices.ContainsFunc(agreements, func(a Agreement) bool { return a.Version == version && !a.Lapsed })
}

// unapprovedChanges returns the edits that need approval, and whether the experiment needs approval. It compares the current
// version with the last version that was either approved, or running and not switched off. If there is no such version,
// changes is nil and needsApproval is true.
func unapprovedChanges(versions []Version, agreements []Agreement) (changes []Change, needsApproval bool) {
	for _, v := range slices.Backward(versions) {
		if v.State == StateRunning && !v.SwitchedOff || isApproved(agreements, v.Version) {
			changes = changesNeedingApproval(&v.Experiment, &versions[len(versions)-1].Experiment)
			return changes, len(changes) > 0
		}
	}
	return nil, true
}

// changesNeedingApproval returns all edits except those that are known to be harmless.
func changesNeedingApproval(old, next *Experiment) []Change {
	return slices.DeleteFunc(Changes(old, next, AnyUnits), func(c Change) bool {
		if key, ok := strings.CutPrefix(c.Field, "treatments."); ok {
			key, field, _ := strings.Cut(key, ".")
			return field == "name" || isWithdrawal(field, findTreatment(next, key))
		}
		if c.Field == "metrics" {
			return keepsGuardrails(old.Metrics, next.Metrics)
		}
		return slices.Contains([]string{"state", "outcome", "switched_off", "run", "name", "description", "owner", "tags"}, c.Field)
	})
}

// isWithdrawal reports whether a change of the field is part of withdrawing t, which must not wait for an approver. A
// withdrawn treatment must have weight 0, so that change of weight is included. The control's weight is not included,
// because setting it to 0 gives all new units to the other treatments.
func isWithdrawal(field string, t *Treatment) bool {
	return field == "emptied" && t.Emptied || field == "weight" && t.Emptied && !t.Control
}

// keepsGuardrails reports whether next still has every guardrail of old, with the same definition and action.
func keepsGuardrails(old, next []Metric) bool {
	return !slices.ContainsFunc(old, func(m Metric) bool {
		return m.Guardrail && !slices.ContainsFunc(next, func(o Metric) bool {
			return o.OnHarm == m.OnHarm && bytes.Equal(jsonOf(o.Bare()), jsonOf(m.Bare()))
		})
	})
}

// CheckAgreed returns an *AgreementError if an experiment in a domain that requires approval may not change to next.
// versions holds all earlier versions, oldest first. approvals holds the approvals of everyone except the caller.
//
// A start and a new run need an approval of the exact version from which they begin. An edit that needs approval
// (see changesNeedingApproval) is rejected if it would reach units immediately, as in an experiment that is running and not
// switched off. Other edits are not rejected. If an edit that needs approval was made while it could not reach units, it
// must be approved before the experiment resumes, is switched on, ships a treatment or restores its units' treatments.
// Pausing, switching off and stopping without shipping need no approval.
func CheckAgreed(domain string, versions []Version, next Experiment, approvals []Agreement) error {
	current := versions[len(versions)-1].Experiment
	if err := checkLiveEdit(domain, &current, &next); err != nil {
		return err
	}
	action := ""
	switch _, needsApproval := unapprovedChanges(versions, approvals); {
	case current.Run == nil && next.Run != nil:
		action = "starts"
	case runNo(&current) != runNo(&next):
		action = "starts a new run"
	case needsApproval && current.Run != nil && goesLive(&current, &next):
		action = "goes live with edits"
	}
	if action == "" || isApproved(approvals, current.Version) {
		return nil
	}
	return &AgreementError{fmt.Sprintf("the domain %s requires another user's approval before an experiment %s: "+
		"ask a colleague to approve version %d on the experiment's page, or with xpd experiment approve %s %d; "+ownApprovalHint,
		domain, action, current.Version, current.Key, current.Version)}
}

// ownApprovalHint ends an error about a missing approval, in case the caller is the only approver of the version.
const ownApprovalHint = "your own approval does not count, so if you have approved this version, ask a colleague to take this step"

// goesLive reports whether the change gives units treatments that they did not get before.
func goesLive(current, next *Experiment) bool {
	starts := next.State == StateRunning && current.State != StateRunning
	switchesOn := current.SwitchedOff && !next.SwitchedOff
	ships := next.Outcome.Ship != "" && next.Outcome != current.Outcome
	restoresTreatments := next.Outcome.Keep && current.State == StateStopped && !current.Outcome.Keep
	return starts || switchesOn || ships || restoresTreatments
}

// checkLiveEdit returns an *AgreementError if an edit that needs approval would reach units immediately.
func checkLiveEdit(domain string, current, next *Experiment) error {
	givesNoTreatments := current.Run == nil || current.SwitchedOff || current.State == StateStopped && current.Outcome == (Outcome{})
	if givesNoTreatments || runNo(current) != runNo(next) {
		return nil
	}
	changes := changesNeedingApproval(current, next)
	remedy := "switch the experiment off, edit it, ask a colleague to approve it, and switch it on"
	i := slices.IndexFunc(changes, func(c Change) bool {
		affectsEnrolled := strings.HasPrefix(c.Field, "treatments.") && (strings.HasSuffix(c.Field, ".values") || strings.HasSuffix(c.Field, ".emptied"))
		return current.State == StateStopped || affectsEnrolled
	})
	if i < 0 { // The changes affect only new units.
		if current.State == StatePaused || len(changes) == 0 {
			return nil
		}
		i, remedy = 0, "pause the experiment, edit it, ask a colleague to approve it, and resume it"
	}
	return &AgreementError{fmt.Sprintf("the domain %s requires approval, and the change of %s would go live unapproved: %s", domain, changes[i].Field, remedy)}
}
