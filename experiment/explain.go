package experiment

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Account explains the decision about one unit and one experiment in human-readable form.
type Account struct {
	Decision

	Name          string // the experiment's display name, if set
	TreatmentName string
	State         State
	Pending       bool   // the treatment is not stored yet; the next request assigns it
	Why           string // the explanation, in full sentences
}

// Accounts explains what Decide would return for each experiment with the unit type of q, sorted by key. Drafts and
// archived experiments are included.
func (s *Snapshot) Accounts(q Question, known Known, now time.Time) []Account {
	var out []Account
	for _, key := range slices.Sorted(maps.Keys(s.entries)) {
		e := s.entries[key]
		if e.layer.UnitType != q.Unit.Type {
			continue
		}
		q.Experiments, q.Trace = []string{key}, &Trace{}
		decisions, fresh := s.Decide(q, known, now)
		a := Account{Decision: decisions[0], Name: e.Name, State: e.State}
		if t := e.treatment(a.Treatment); t != nil {
			a.TreatmentName = t.Name
		}
		a.Pending = slices.ContainsFunc(fresh, func(row Assignment) bool { return row.RunID == a.RunID })
		last := q.Trace.Findings[len(q.Trace.Findings)-1]
		a.Why = explainer{e, evaluation{question: q, known: known, now: now}, last}.explain(a)
		out = append(out, a)
	}
	return out
}

// explainer describes one decision in words.
type explainer struct {
	e    *entry     // the experiment
	a    evaluation // the request and the unit's stored data
	last Finding    // the check that determined the decision
}

const explainTimeLayout = "2 Jan 2006, 15:04 UTC"

// unit returns the unit that is hashed: the canonical unit of a merged identity, or else the requested unit.
func (t explainer) unit() Unit { return t.a.known.Speaker(t.a.question.Unit) }

func (t explainer) explain(a Account) string {
	e := t.e
	switch a.Reason { //nolint:exhaustive // the other reasons have fixed texts
	case ReasonAssigned:
		if a.Pending {
			return "The unit is not enrolled yet. The next request from your application will assign this treatment."
		}
		return "The unit was randomly assigned to this treatment, or the assignment was imported. The assignment is sticky."
	case ReasonShipped:
		if e.Outcome.TestedAudience {
			return "The experiment has ended, and this treatment was shipped to the tested audience."
		}
	case ReasonSwitchedOff:
		if f := e.findSwitchedOffFlag(); f != "" {
			return "The experiment runs on the flag " + f + ", which is switched off (kill switch)."
		}
	case ReasonExcluded:
		return "The experiment does not apply, because " + t.last.Found + ", and that rule precedes the experiment."
	case ReasonNotStarted:
		return "Enrollment starts on " + e.Start.UTC().Format(explainTimeLayout) + "."
	case ReasonEnded:
		return "The unit was not enrolled when enrollment ended on " + e.End.UTC().Format(explainTimeLayout) + "."
	case ReasonTraffic:
		return t.explainTraffic()
	case ReasonHoldout:
		return t.explainHoldout()
	case ReasonLayerClaimed:
		if other := t.a.findLayerConflict(e); other != nil {
			return fmt.Sprintf("The unit is in “%s”, and the two experiments are mutually exclusive.", other.Title())
		}
		return "The unit is in another experiment of the same layer, and the two experiments are mutually exclusive."
	case ReasonPrerequisite:
		return t.explainPrerequisite()
	case ReasonNotEligible:
		if t.last.Check == "flag" {
			return "The treatment is shipped through a feature flag, and " + t.last.Found + "."
		}
		return "The unit does not match the targeting rule" + t.describeFailedConditions()
	case ReasonRuleFailed:
		return fmt.Sprintf("The targeting rule %s cannot be evaluated: %s. The unit therefore gets no treatment.", e.Eligible, a.Detail)
	}
	return map[Reason]string{ //nolint:exhaustive // see above
		ReasonDraft:       "The experiment is a draft and has not started yet.",
		ReasonPaused:      "The experiment is paused and enrolls no new units.",
		ReasonStopped:     "The experiment was stopped.",
		ReasonArchived:    "The experiment is archived.",
		ReasonForced:      "The unit is a tester with a forced treatment. Reports do not count testers.",
		ReasonShipped:     "The experiment has ended, and this treatment was shipped to everyone.",
		ReasonSwitchedOff: "The experiment is switched off (kill switch), so no unit gets a treatment for now.",
		ReasonEmptied:     "The unit was assigned to a treatment that has been withdrawn.",
	}[a.Reason]
}

func (t explainer) explainTraffic() string {
	e := t.e
	switch t.last.Check {
	case "domain":
		return fmt.Sprintf("The experiment runs in the domain %s, and the unit was randomly placed outside that domain.", e.layer.domain.Key)
	case "draw":
		return "The experiment uses the bucketing of the system from which it was migrated, and that bucketing excludes the unit."
	}
	owner, _ := e.layer.owner(e.layer.slot(t.unit()))
	switch {
	case owner == e:
		return "The percentage rollout has not reached the unit yet."
	case owner != nil:
		return fmt.Sprintf("The experiment shares its layer with “%s”, which owns the unit's randomly chosen slot.", owner.Title())
	}
	owned := 0
	for _, r := range e.Slots {
		owned += r.To - r.From
	}
	return fmt.Sprintf("The experiment gets only %g %% of its layer's traffic, and the unit was randomly placed outside that share.", float64(owned)/100)
}

func (t explainer) explainHoldout() string {
	d := t.e.layer.domain.findHoldout(t.unit())
	if t.e.State == StateStopped {
		return fmt.Sprintf("The unit is in a holdout of the domain %s. "+
			"The holdout gets no shipped treatments, so it measures the combined effect of all experiments.", d.Key)
	}
	return fmt.Sprintf("The unit is in the %g %% holdout of the domain %s, which no experiment in that domain enrolls.", float64(d.Holdout)/100, d.Key)
}

func (t explainer) explainPrerequisite() string {
	var needs []string
	for _, r := range t.e.requires {
		need := "in “" + r.entry.Title() + "”"
		var titles []string
		for _, key := range r.treatments {
			titles = append(titles, r.entry.TreatmentTitle(key))
		}
		if len(titles) > 0 {
			need += " with " + strings.Join(titles, " or ")
		}
		needs = append(needs, need)
	}
	return "The unit does not meet the prerequisites. The experiment is only for units that are " + strings.Join(needs, " and ") + "."
}

// describeFailedConditions returns the end of a sentence that names the conditions of the rule that do not match, or
// the entire rule if none or all of them fail. It finds the conditions in the text that describeRule wrote to the trace.
func (t explainer) describeFailedConditions() string {
	var failed []string
	parts := splitConditions(t.e.Eligible)
	for _, part := range parts {
		if strings.Contains(t.last.Found, "; "+part+": false") {
			failed = append(failed, part)
		}
	}
	if len(failed) == 0 || len(failed) == len(parts) {
		return ": " + t.e.Eligible
	}
	return ", because of " + strings.Join(failed, " and ")
}
