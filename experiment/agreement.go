package experiment

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"
)

// AgreementError is a change that a second person must agree to first, or an agreement that cannot be given.
type AgreementError struct{ Reason string }

func (e *AgreementError) Error() string { return e.Reason }

// Agreement is somebody's word that one version of an experiment may go live.
type Agreement struct {
	Version int64     `json:"version"`
	By      string    `json:"by"`
	At      time.Time `json:"at"`
	Reason  string    `json:"reason,omitempty"`
}

// Review is where an experiment stands with the second person that its domain wants.
type Review struct {
	Domain  string `json:"domain,omitempty"` // that wants one; empty: none does
	Version int64  `json:"version"`          // of the experiment now
	Author  string `json:"author,omitempty"` // of that version, who cannot agree to it
	// Waits says that it cannot start, resume or be switched on before somebody agrees.
	Waits      bool        `json:"waits"`
	Changes    []Change    `json:"changes,omitempty"` // since it was last live or agreed to
	Agreements []Agreement `json:"agreements"`        // to all versions, the oldest first
}

// NewReview returns that of an experiment, given all its versions with the first one first.
func NewReview(domain string, versions []Version, agreements []Agreement) Review {
	now := versions[len(versions)-1]
	r := Review{Domain: domain, Version: now.Version, Agreements: append([]Agreement{}, agreements...)}
	if domain == "" || now.State == StateArchived {
		return r
	}
	r.Author = now.Author
	if i := strings.LastIndex(r.Author, " ("); i > 0 { // the roles
		r.Author = r.Author[:i]
	}
	if now.Run == nil {
		r.Waits = !agreed(agreements, now.Version)
	} else {
		r.Changes, r.Waits = unagreed(versions, agreements)
	}
	return r
}

func agreed(agreements []Agreement, version int64) bool {
	return slices.ContainsFunc(agreements, func(a Agreement) bool { return a.Version == version })
}

// unagreed returns what was edited since the last version that took units or was agreed to.
func unagreed(versions []Version, agreements []Agreement) (changes []Change, waits bool) {
	for _, v := range slices.Backward(versions) {
		if v.State == StateRunning && !v.SwitchedOff || agreed(agreements, v.Version) {
			changes = weighty(&v.Experiment, &versions[len(versions)-1].Experiment)
			return changes, len(changes) > 0
		}
	}
	return nil, true
}

// weighty returns the edits that a second person must see: all but those known to do no harm.
func weighty(old, next *Experiment) []Change {
	return slices.DeleteFunc(Changes(old, next, AnyUnits), func(c Change) bool {
		if key, ok := strings.CutPrefix(c.Field, "treatments."); ok {
			key, field, _ := strings.Cut(key, ".")
			return field == "name" || field == "emptied" && arm(next, key).Emptied // to take harm away waits for nobody
		}
		if c.Field == "metrics" {
			return keepsGuardrails(old.Metrics, next.Metrics)
		}
		return slices.Contains([]string{"state", "outcome", "switched_off", "run", "name", "description", "owner"}, c.Field)
	})
}

func keepsGuardrails(old, next []Metric) bool {
	return !slices.ContainsFunc(old, func(m Metric) bool {
		return m.Guardrail && !slices.ContainsFunc(next, func(o Metric) bool {
			return o.OnHarm == m.OnHarm && bytes.Equal(jsonOf(o.Bare()), jsonOf(m.Bare()))
		})
	})
}

// CheckAgreed returns an *AgreementError unless an experiment in a domain that wants a second person
// may become next. versions are all before it; others are the agreements of everybody but who asks.
//
// A start and a new run need one to the very version that they begin from. What is live cannot be
// edited; what was edited while it was not needs one before it is live again. To pause, switch off and
// stop needs nobody.
func CheckAgreed(domain string, versions []Version, next Experiment, others []Agreement) error {
	was := versions[len(versions)-1].Experiment
	if err := checkLiveEdit(domain, &was, &next); err != nil {
		return err
	}
	what := ""
	switch _, waits := unagreed(versions, others); {
	case was.Run == nil && next.Run != nil:
		what = "starts"
	case runNo(&was) != runNo(&next):
		what = "begins a new run"
	case waits && was.Run != nil && opens(&was, &next):
		what = "goes live with what was edited"
	}
	if what == "" || agreed(others, was.Version) {
		return nil
	}
	return &AgreementError{fmt.Sprintf("in the domain %s an experiment %s only once another person than you has agreed: "+
		"ask a colleague to agree to version %d on its page, or with xpd experiment agree %s %d", domain, what, was.Version, was.Key, was.Version)}
}

// opens reports whether a step gives units something that they did not get.
func opens(was, next *Experiment) bool {
	return next.State == StateRunning && was.State != StateRunning || was.SwitchedOff && !next.SwitchedOff ||
		next.Outcome.Ship != "" && next.Outcome != was.Outcome || next.Outcome.Keep && was.State == StateStopped && !was.Outcome.Keep
}

func checkLiveEdit(domain string, was, next *Experiment) error {
	if was.Run == nil || was.SwitchedOff || was.State == StateStopped && was.Outcome == (Outcome{}) || runNo(was) != runNo(next) {
		return nil
	}
	changes := weighty(was, next)
	way := "switch it off, edit it, have a colleague agree, and switch it on"
	i := slices.IndexFunc(changes, func(c Change) bool {
		return was.State == StateStopped || strings.HasPrefix(c.Field, "treatments.") && (strings.HasSuffix(c.Field, ".values") || strings.HasSuffix(c.Field, ".emptied"))
	})
	if i < 0 { // it is for new units only
		if was.State == StatePaused || len(changes) == 0 {
			return nil
		}
		i, way = 0, "pause it, edit it, have a colleague agree, and resume it"
	}
	return &AgreementError{fmt.Sprintf("the domain %s wants a second person, and the change of %s would go live without one: %s", domain, changes[i].Field, way)}
}
