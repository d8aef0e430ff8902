package content

import (
	"fmt"
	"math"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/stats/figure"
)

// Outlook estimates which effect on the first goal a run can detect, and when.
//
//openapi:name ReportOutlook
type Outlook struct {
	FirstExposure *time.Time    `json:"first_exposure,omitempty"` // For a large run, the first exposure in a sample.
	PerDay        figure.Number `json:"units_per_day"`            // New units per day in the last week. Null on the first day.

	Power      float64       `json:"power"`      // The probability of detecting a real effect.
	Units      int64         `json:"units"`      // The current number of units, or the planned number.
	Detectable figure.Number `json:"detectable"` // The minimum detectable lift with these units and this power.

	Seen   figure.Number `json:"seen"`             // The most significant lift so far, while there is no verdict.
	Needed int64         `json:"needed,omitempty"` // The units needed to detect that lift, or to reach the next interim analysis.
	Days   int           `json:"days,omitempty"`   // The days until the run has those units, or until the end of a fixed horizon.
}

// When returns a short phrase that estimates when the run will have a verdict.
func (r Report) When() string {
	switch o := r.Outlook; {
	case r.StoppedAt != nil:
		return "it is over"
	case r.Standing() == Invalid || len(r.Edits) > 0 || r.Checks.hasPreExposureBias():
		return "not in this run"
	case r.Answered():
		return "there is one"
	case r.Method.Plan != nil && r.Method.Plan.Look == r.Method.Plan.Looks:
		return "when it is stopped"
	case o == nil:
	case o.Days > maxOutlookDays:
		return "in more than a year"
	case o.Days > 0 && r.Method.Plan != nil && r.Method.Plan.Pending != nil:
		return "within " + daysText(o.Days)
	case o.Days > 0:
		return "in about " + daysText(o.Days)
	case o.Needed > 0:
		return "at about " + formatRough(float64(o.Needed)) + " units"
	case r.Method.FixedHorizon:
		return "when it is stopped"
	case o.Seen.Defined:
		return "none in sight"
	}
	return "too early to say"
}

const maxOutlookDays = 366

// OutlookText returns sentences on when the run will have a verdict and on its statistical power. units is the plural
// noun for the units, such as "users".
func (r Report) OutlookText(units string) (out []string) {
	o := r.Outlook
	if o == nil || r.Standing() == Invalid {
		return nil
	}
	chance := words.Percent(o.Power)
	switch open := r.StoppedAt == nil && !r.Answered(); {
	case r.StoppedAt == nil && (len(r.Edits) > 0 || r.Checks.hasPreExposureBias()):
		out = append(out, "More "+units+" will not make this run's answer sure: begin a new run for one.")
	case !open:
	case r.Method.Plan != nil:
		out = append(out, o.planText(*r.Method.Plan, units))
	case r.Method.FixedHorizon && o.Days > 0:
		out = append(out, "The answer comes when you stop it: its end date is in "+daysText(o.Days)+".")
	case r.Method.FixedHorizon:
		out = append(out, "The answer comes when you stop it.")
	case o.Needed > 0:
		out = append(out, fmt.Sprintf("If the lift is the %s that it seems to be, there is an answer with a chance of %s at about %s %s%s.",
			withSign(percent(o.Seen)), chance, formatRough(float64(o.Needed)), units, o.waitText(units)))
	case o.Seen.Defined:
		out = append(out, "No answer is in sight: a difference as small as it seems to be takes more than a hundred times as many "+units+".")
	default:
		out = append(out, "Too little has happened to say when there will be an answer.")
	}
	if o.Detectable.Defined {
		have := "its"
		if r.Method.Plan != nil && r.StoppedAt == nil {
			have = "the planned"
		}
		out = append(out, fmt.Sprintf("With %s %s %s, a lift of %s or more shows with a chance of %s (its power); a smaller one may well be missed.",
			have, words.Count(o.Units), units, percent(o.Detectable), chance))
	}
	return out
}

// planText returns a sentence on when a group sequential test gets its next verdict.
func (o Outlook) planText(p Plan, units string) string {
	switch {
	case p.Pending != nil:
		return "The next verdict comes within " + daysText(o.Days) + "."
	case p.Next != 0:
		return "The next verdict comes " + p.nextText(units) + o.waitText(units) + "."
	case p.Look == p.Looks:
		return "The plan is complete. Stop the run for an analysis of all outcomes."
	}
	return "The next verdict comes when the " + units + " have been counted."
}

func (o Outlook) waitText(units string) string {
	switch {
	case o.Days > maxOutlookDays:
		return ": in more than a year, as they come now"
	case o.Days > 0:
		return fmt.Sprintf(": in about %s, at %s new ones a day", daysText(o.Days), words.Count(int64(math.Ceil(o.PerDay.Value))))
	case o.PerDay.Defined:
		return ", but no new " + units + " are coming"
	}
	return ""
}

// Preview describes the cost of a report without computing the report.
//
//openapi:name ReportPreview
type Preview struct {
	Kept     bool    `json:"kept"`     // The report has incremental aggregates, so it is available immediately.
	Large    bool    `json:"large"`    // The run has or will have incremental aggregates, possibly without this breakdown.
	Asked    bool    `json:"asked"`    // The aggregates are being computed.
	Keepable bool    `json:"keepable"` // The report can use incremental aggregates.
	Seconds  float64 `json:"seconds"`  // A rough estimate of the time needed to read the events.

	Properties []string `json:"properties"` // Common event properties that have few distinct values.
}
