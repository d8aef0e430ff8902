// Package launch describes what an experiment does once it is live: its traffic, its metrics, its analysis method and
// its feature flags. Previews, approvals and the experiment's page show this description.
package launch

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/metricform"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
)

// Summary is what an author or an approver should check before an experiment starts.
type Summary struct {
	Metrics  []metricSummary
	Method   string // describes the statistical test
	Warnings []string

	Precedent string // If set, the page recommends a planned run, for the traffic of the experiment with this key.
}

// HasGuardrail reports whether any metric is a guardrail.
func (s Summary) HasGuardrail() bool {
	return slices.ContainsFunc(s.Metrics, func(m metricSummary) bool { return m.Role == "Guardrail" })
}

// metricSummary says what a metric measures and how it affects the decision.
type metricSummary struct{ Role, Title, Measures, Effect string }

// LoadSummary is NewSummary with warnings about events that xpd has not received, and with advice on the method.
func LoadSummary(ctx context.Context, v *web.Visit, d experiment.Definition) *Summary {
	s := NewSummary(d)
	s.Warnings = append(s.Warnings, unknownEvents(ctx, v, d.Metrics)...)
	s.Precedent = findPrecedent(ctx, v, d)
	return s
}

// NewSummary summarizes the metrics and the analysis method of d. Unlike LoadSummary, it makes no API call.
func NewSummary(d experiment.Definition) *Summary {
	s := &Summary{Method: analysisMethod(d)}
	s.Method += " The significance level is " + display.Percent(d.Alpha()) + ", and cannot be changed during a run."
	for _, m := range d.Metrics {
		s.Metrics = append(s.Metrics, summarizeMetric(m, len(d.Ramp) > 0))
	}
	if len(d.Metrics) == 0 {
		s.Warnings = append(s.Warnings, "There is no goal metric, so the result uses purchase conversion and sales.")
	} else if !slices.ContainsFunc(d.Metrics, experiment.Metric.IsGoal) {
		s.Warnings = append(s.Warnings, "There is no goal metric, so the result cannot name a winner.")
	}
	for _, w := range d.ValueWarnings() {
		s.Warnings = append(s.Warnings, display.Sentence(strings.TrimPrefix(w, "treatments: ")))
	}
	return s
}

// summarizeMetric describes m. The argument ramped is true if the experiment has a ramp, in which case a harmed guardrail
// pauses the experiment by default.
func summarizeMetric(m experiment.Metric, ramped bool) metricSummary {
	better, worse := "An increase", "A decrease"
	if m.LowerIsBetter {
		better, worse = worse, better
	}
	s := metricSummary{Role: "Goal", Title: m.Title(), Measures: display.Sentence(metricform.Describe(m)), Effect: better + " counts as a win."}
	switch {
	case m.Guardrail:
		if m.Margin > 0 {
			worse += " of more than " + display.Percent(m.Margin)
		}
		s.Role, s.Effect = "Guardrail", worse+" counts as harm"
		if m.OnHarm == experiment.OnHarmSwitchOff {
			s.Effect += " and switches the experiment off"
		} else if m.OnHarm == experiment.OnHarmPause || ramped {
			s.Effect += " and pauses the experiment"
		}
		s.Effect += "."
	case !m.IsGoal():
		s.Role, s.Effect = "Secondary metric", "This metric does not affect the decision."
	}
	return s
}

func analysisMethod(d experiment.Definition) string {
	switch {
	case d.FixedHorizon:
		return "Fixed-horizon test: the goals are evaluated once, after the experiment stops."
	case d.PlannedUnits > 0:
		return fmt.Sprintf("Planned for a sample size of %s, with an interim analysis after each quarter. Each analysis waits for the goal's window, or for %g hours without one.",
			words.Count(d.PlannedUnits), d.FollowUp().Hours())
	}
	return "Sequential test: you can check the result at any time."
}

// unknownEvents returns a warning for each event that a metric needs and that xpd has not received. The check is only
// advisory, so a slow or failed request does not fail the page.
func unknownEvents(ctx context.Context, v *web.Visit, metrics []experiment.Metric) (warnings []string) {
	if len(metrics) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, web.BudgetWithoutScript)
	defer cancel()
	received, err := v.API.EventTypes(ctx)
	if err != nil {
		return []string{"The event names could not be checked against the received events."}
	}
	needed := map[string]bool{}
	for _, m := range metrics {
		needed[m.Event], needed[m.Per] = true, true
		if m.Steps != nil {
			for _, step := range *m.Steps {
				needed[step] = true
			}
		}
	}
	text := "No “%s” event has been received. Check the spelling, and that your application sends the event."
	if !received.Complete {
		text = "No “%s” event was found in a sample of the received events. Check the spelling, unless the event is rare or new."
	}
	for _, event := range slices.Sorted(maps.Keys(needed)) {
		if event != "" && !slices.Contains(received.Types, event) {
			warnings = append(warnings, fmt.Sprintf(text, event))
		}
	}
	return warnings
}

// Traffic converts the slots of a layer to shares of all units.
type Traffic struct {
	domain     string
	enrollable float64 // the share of all units that are in the domain and not held out
}

// TrafficOf returns the Traffic of a layer. The argument domains lists all domains.
func TrafficOf(layer client.Layer, domains []experiment.Domain) Traffic {
	return Traffic{layer.Domain, experiment.EnrollableShare(layer.Domain, domains)}
}

// Of returns the share of all units that a number of the layer's slots have.
func (t Traffic) Of(slots int) string {
	return display.Percent(t.enrollable * float64(slots) / experiment.SlotCount)
}

// At returns the share of all units that d enrolls at a time. Before a ramp begins, it returns the share of the first step.
func (t Traffic) At(d experiment.Definition, at time.Time) string {
	slots := display.SlotsIn(d.Slots)
	for i, step := range d.Ramp {
		if i == 0 || !step.At.After(at) {
			slots = step.Slots
		}
	}
	return t.Of(slots)
}

// Limit explains that a domain or a holdout keeps some units out of the layer. It returns "" if the layer covers all units.
func (t Traffic) Limit() string {
	switch {
	case t.enrollable == 1:
		return ""
	case t.domain == "" || t.domain == experiment.EveryoneDomain:
		return fmt.Sprintf("The holdout leaves %s of all units to the layer.", display.Percent(t.enrollable))
	}
	return fmt.Sprintf("The layer is in the domain %s, whose experiments can enroll %s of all units.", t.domain, display.Percent(t.enrollable))
}

// LastEnrolling returns the time at which e stopped, or now if e has not stopped.
func LastEnrolling(e client.Experiment, now time.Time) time.Time {
	if e.Run != nil && e.Run.StoppedAt != nil {
		return *e.Run.StoppedAt
	}
	return now
}
