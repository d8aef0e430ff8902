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
	Domain     string      `json:"domain,omitempty"`  // The domain that requires approval. Absent if no approval is required.
	Version    int64       `json:"version"`           // The current version of the experiment.
	Author     string      `json:"author,omitempty"`  // The author of that version, who cannot approve it.
	Waits      bool        `json:"waits"`             // The experiment needs approval before it can start, resume or be switched on.
	Changes    []Change    `json:"changes,omitempty"` // The changes since the experiment was last live or approved.
	Agreements []Agreement `json:"agreements"`        // The approvals of all versions. The oldest approval is first.

	Value string `json:"value,omitempty"` // The guarded value that the experiment sets, if the experiment is outside the domain.
	// Only shipping to everyone needs approval, because the experiment has other units than the domain.
	ShippingOnly bool `json:"shipping_only,omitempty"`
}

// NewReview returns the approval status of an experiment, given all its versions, oldest first.
func NewReview(domain string, versions []Version, agreements []Agreement) Review {
	now := versions[len(versions)-1]
	r := Review{Domain: domain, Version: now.Version, Agreements: append([]Agreement{}, agreements...)}
	if domain == "" || now.State == StateArchived {
		return r
	}
	r.Author = now.Author
	if i := strings.LastIndex(r.Author, " ("); i > 0 { // Strip the author's roles.
		r.Author = r.Author[:i]
	}
	if now.Run == nil {
		r.Waits = !isApproved(agreements, now.Version)
	} else {
		r.Changes, r.Waits = unapprovedChanges(versions, agreements)
	}
	return r
}

// Review is NewReview for an experiment that is subject to the rule.
func (rule ApprovalRule) Review(versions []Version, agreements []Agreement) Review {
	r := NewReview(rule.Domain, versions, agreements)
	if r.Value, r.ShippingOnly = rule.Value, rule.ShippingOnly; rule.ShippingOnly {
		r.Waits, r.Changes = false, nil
	}
	return r
}

func isApproved(agreements []Agreement, version int64) bool {
	return slices.ContainsFunc(agreements, func(a Agreement) bool { return a.Version == version && !a.Lapsed })
}

// unapprovedChanges returns the edits since the last version that was live or approved, and whether the experiment
// needs approval.
func unapprovedChanges(versions []Version, agreements []Agreement) (changes []Change, waits bool) {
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
		return slices.Contains([]string{"state", "outcome", "switched_off", "run", "name", "description", "owner"}, c.Field)
	})
}

// isWithdrawal reports whether a change of the field is part of withdrawing t, which must not wait for an approver. An
// emptied treatment must have weight 0, so that change of weight is included. The control's weight is not included,
// because setting it to 0 gives all new units to the other treatments.
func isWithdrawal(field string, t *Treatment) bool {
	return field == "emptied" && t.Emptied || field == "weight" && t.Emptied && !t.Control
}

func keepsGuardrails(old, next []Metric) bool {
	return !slices.ContainsFunc(old, func(m Metric) bool {
		return m.Guardrail && !slices.ContainsFunc(next, func(o Metric) bool {
			return o.OnHarm == m.OnHarm && bytes.Equal(jsonOf(o.Bare()), jsonOf(m.Bare()))
		})
	})
}

// CheckAgreed returns an *AgreementError if an experiment in a domain that requires approval may not change to next.
// versions holds all earlier versions, and others holds the approvals of everyone except the caller.
//
// A start and a new run need an approval of the exact version from which they begin. A live experiment cannot be
// edited, and edits made while it was not live need approval before it goes live again. Pausing, switching off and
// stopping need no approval.
func CheckAgreed(domain string, versions []Version, next Experiment, others []Agreement) error {
	was := versions[len(versions)-1].Experiment
	if err := checkLiveEdit(domain, &was, &next); err != nil {
		return err
	}
	what := ""
	switch _, waits := unapprovedChanges(versions, others); {
	case was.Run == nil && next.Run != nil:
		what = "starts"
	case runNo(&was) != runNo(&next):
		what = "begins a new run"
	case waits && was.Run != nil && goesLive(&was, &next):
		what = "goes live with what was edited"
	}
	if what == "" || isApproved(others, was.Version) {
		return nil
	}
	return &AgreementError{fmt.Sprintf("in the domain %s an experiment %s only once another person than you has agreed: "+
		"ask a colleague to agree to version %d on its page, or with xpd experiment agree %s %d; "+ownApproval, domain, what, was.Version, was.Key, was.Version)}
}

// ownApproval ends the errors that an approver gets for taking the approved step.
const ownApproval = "your own approval does not count, so if you have approved this version, ask a colleague to take this step"

// goesLive reports whether the change gives units treatments that they did not get before.
func goesLive(was, next *Experiment) bool {
	starts := next.State == StateRunning && was.State != StateRunning
	switchesOn := was.SwitchedOff && !next.SwitchedOff
	ships := next.Outcome.Ship != "" && next.Outcome != was.Outcome
	restoresTreatments := next.Outcome.Keep && was.State == StateStopped && !was.Outcome.Keep
	return starts || switchesOn || ships || restoresTreatments
}

func checkLiveEdit(domain string, was, next *Experiment) error {
	if was.Run == nil || was.SwitchedOff || was.State == StateStopped && was.Outcome == (Outcome{}) || runNo(was) != runNo(next) {
		return nil
	}
	changes := changesNeedingApproval(was, next)
	remedy := "switch it off, edit it, have a colleague agree, and switch it on"
	i := slices.IndexFunc(changes, func(c Change) bool {
		return was.State == StateStopped || strings.HasPrefix(c.Field, "treatments.") && (strings.HasSuffix(c.Field, ".values") || strings.HasSuffix(c.Field, ".emptied"))
	})
	if i < 0 { // The changes affect only new units.
		if was.State == StatePaused || len(changes) == 0 {
			return nil
		}
		i, remedy = 0, "pause it, edit it, have a colleague agree, and resume it"
	}
	return &AgreementError{fmt.Sprintf("the domain %s wants a second person, and the change of %s would go live without one: %s", domain, changes[i].Field, remedy)}
}
