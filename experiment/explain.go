package experiment

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Account is the decision about one experiment, with a human-readable explanation.
type Account struct {
	Decision

	Name          string // the experiment's display name, if set
	TreatmentName string
	State         State
	Pending       bool // the treatment is not stored yet; the next request assigns it
	Why           string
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
	e    *entry
	a    evaluation
	last Finding // the check that determined the decision
}

const explainTimeLayout = "2 Jan 2006, 15:04 UTC"

func (t explainer) unit() Unit { return t.a.known.Speaker(t.a.question.Unit) }

func (t explainer) explain(a Account) string {
	e := t.e
	switch a.Reason { //nolint:exhaustive // the other reasons have fixed texts
	case ReasonAssigned:
		if a.Pending {
			return "Is not in it yet, and will be drawn into this treatment when the shop next asks."
		}
		return "Was drawn into it by chance, unless a file brought it, and keeps it."
	case ReasonShipped:
		if e.Outcome.TestedAudience {
			return "The experiment has ended, and this treatment was shipped to the tested audience."
		}
	case ReasonNotStarted:
		return "It takes people in from " + e.Start.UTC().Format(explainTimeLayout) + " on."
	case ReasonEnded:
		return "Was not in it when it ceased to take people in, on " + e.End.UTC().Format(explainTimeLayout) + "."
	case ReasonTraffic:
		return t.explainTraffic()
	case ReasonHoldout:
		return t.explainHoldout()
	case ReasonLayerClaimed:
		if other := t.a.claimant(e); other != nil {
			return fmt.Sprintf("Is in “%s”, and nobody is in both.", other.Title())
		}
		return "Is in another experiment of its layer, and nobody is in both."
	case ReasonPrerequisite:
		return t.explainPrerequisite()
	case ReasonNotEligible:
		return "Does not match its rule" + t.describeFailedConditions()
	case ReasonRuleFailed:
		return fmt.Sprintf("Its rule %s cannot tell: %s. Without an answer nobody takes part.", e.Eligible, a.Detail)
	}
	return map[Reason]string{ //nolint:exhaustive // see above
		ReasonDraft:       "It is a draft, which nobody has started yet.",
		ReasonPaused:      "It is paused, and takes nobody new.",
		ReasonStopped:     "It was stopped.",
		ReasonArchived:    "It is archived.",
		ReasonForced:      "Is a tester who tries it out, and is not counted.",
		ReasonShipped:     "It is over, and this was shipped to everybody.",
		ReasonSwitchedOff: "It is switched off: nobody gets a treatment for now.",
		ReasonEmptied:     "Was drawn into a treatment that has been withdrawn.",
	}[a.Reason]
}

func (t explainer) explainTraffic() string {
	e := t.e
	switch t.last.Check {
	case "domain":
		return fmt.Sprintf("It is for the domain %s, and chance has put this customer outside of that.", e.layer.domain.Key)
	case "draw":
		return "The system that it came from leaves this customer out, and xpd draws as that one did."
	}
	owner, _ := e.layer.owner(e.layer.slot(t.unit()))
	switch {
	case owner == e:
		return "It opens step by step, and has not come to this customer yet."
	case owner != nil:
		return fmt.Sprintf("It shares its layer with “%s”, to which chance has given this customer.", owner.Title())
	}
	owned := 0
	for _, r := range e.Slots {
		owned += r.To - r.From
	}
	return fmt.Sprintf("Only %g %% take part, and chance has left this customer out.", float64(owned)/100)
}

func (t explainer) explainHoldout() string {
	d := t.e.layer.domain.findHoldout(t.unit())
	if t.e.State == StateStopped {
		return fmt.Sprintf("Is held out by the domain %s, also from what is shipped: so it shows what all experiments bring.", d.Key)
	}
	return fmt.Sprintf("Is among the %g %% whom the domain %s holds out of all its experiments.", float64(d.Holdout)/100, d.Key)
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
	return "It is only for those who are " + strings.Join(needs, " and ") + ", and this customer is not."
}

// describeFailedConditions returns the conditions of the rule that do not match, or the whole rule if none or all of
// them fail.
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
