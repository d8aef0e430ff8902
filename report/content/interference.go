package content

import (
	"slices"
	"strings"
	"time"
)

// The values of Interference.Kind.
const (
	OverriddenByExperiment  = "overridden_by_experiment"  // another experiment with precedence set the parameter
	InheritedFromExperiment = "inherited_from_experiment" // another experiment changed the value of the treatments that do not set the parameter
	InheritedFromFlag       = "inherited_from_flag"       // the same for a flag's later rules or default
	InheritedFromDomain     = "inherited_from_domain"     // the same for a domain's values
	EndedByStop             = "ended_by_stop"             // the report counts events after a stop that ended the treatments
	ShippedToHoldout        = "shipped_to_holdout"        // a holdout got a shipped treatment
)

// Interference is a cause for which the compared groups may have got other values than their treatments say, while their events count.
//
//openapi:inline
type Interference struct {
	// One of overridden_by_experiment, inherited_from_experiment, inherited_from_flag, inherited_from_domain, ended_by_stop and shipped_to_holdout.
	Kind      string    `json:"kind"`
	Key       string    `json:"key"` // The key of the experiment, the flag or the domain.
	Parameter string    `json:"parameter,omitempty"`
	At        time.Time `json:"at"`
}

func (i Interference) describe() string {
	since := " since " + i.At.UTC().Format(minuteLayout)
	switch i.Kind {
	case OverriddenByExperiment:
		return "the experiment " + i.Key + " can override " + i.Parameter + since + ", and units that it enrolls after their exposure still count"
	case EndedByStop:
		return "all groups get the same values" + since + ", when the run stopped"
	case ShippedToHoldout:
		return "the holdout gets the treatment that " + i.Key + " ships" + since
	}
	return "the " + strings.TrimPrefix(i.Kind, "inherited_from_") + " " + i.Key + " gives another " + i.Parameter + since + " to the treatments that do not set it"
}

func (r Report) interferenceWarnings() []string {
	if len(r.Interference) == 0 {
		return nil
	}
	var causes []string
	for _, i := range r.Interference {
		causes = append(causes, i.describe())
	}
	advice := "To see the effects without that time, select a date range that ends before it."
	if slices.ContainsFunc(r.Interference, func(i Interference) bool { return i.Kind == ShippedToHoldout }) {
		advice = "To include the effect of shipped treatments, set withhold_shipped in the domain."
	}
	return []string{"The groups may not have got the values that this report compares, which dilutes the effects: " + strings.Join(causes, "; ") + ". " + advice}
}
