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
	Units      int64         `json:"units"`      // The exposed units, or the planned units while a group sequential test runs.
	Detectable figure.Number `json:"detectable"` // The minimum detectable lift with these units and this power.

	// The observed lift that is furthest from zero. Set only for an always-valid test that has neither stopped nor reached a verdict.
	Seen figure.Number `json:"seen"`
	// The units needed to detect the observed lift. In a group sequential test, the sample size of the next interim analysis.
	Needed int64 `json:"needed,omitempty"`
	// The estimated days until the run has the needed units. In a group sequential test, the days until the next interim analysis
	// is evaluated. In a fixed-horizon test, the days until the end date.
	Days int `json:"days,omitempty"`
}

// When returns a short phrase that estimates when the run will have a verdict, for a column in lists of experiments.
func (r Report) When() string {
	switch o := r.Outlook; {
	case r.StoppedAt != nil:
		return "run has stopped"
	case r.Standing() == Invalid || len(r.Edits) > 0 || r.hasUnlikeGroups():
		return "not in this run"
	case r.lacksEvents(r.firstGoal()):
		return "not while events are missing"
	case r.Answered():
		return "available now"
	case r.Exposed() == 0 && !r.EnrollsFrom.IsZero():
		return "after the scheduled start"
	case r.Method.Plan != nil && r.Method.Plan.Look == r.Method.Plan.Looks:
		return "when the run stops"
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
		return "when the run stops"
	case o.Seen.Defined:
		return "effect too small to detect"
	}
	return "too early to estimate"
}

// maxOutlookDays is the longest wait that is displayed as a number of days.
const maxOutlookDays = 366

// OutlookText returns sentences on when the run will have a verdict and on its statistical power. units is the plural
// noun for the units, such as "users".
func (r Report) OutlookText(units string) (out []string) {
	o := r.Outlook
	if o == nil || r.Standing() == Invalid {
		return nil
	}
	power := words.Percent(o.Power)
	switch awaitingResult := r.StoppedAt == nil && !r.Answered(); {
	case r.StoppedAt == nil && (len(r.Edits) > 0 || r.hasUnlikeGroups()):
		out = append(out, "More "+units+" will not make the result of this run reliable. Start a new run to get a reliable result.")
	case !awaitingResult:
	case r.Method.Plan != nil:
		out = append(out, o.planText(*r.Method.Plan, units))
	case r.Method.FixedHorizon && o.Days > 0:
		out = append(out, "The result is available after you stop the experiment. Its end date is in "+daysText(o.Days)+".")
	case r.Method.FixedHorizon:
		out = append(out, "The result is available after you stop the experiment.")
	case o.Needed > 0:
		out = append(out, fmt.Sprintf("If the true lift equals the observed %s, the test reaches %s power at about %s %s%s.",
			withSign(percent(o.Seen)), power, formatRough(float64(o.Needed)), units, o.waitText(units)))
	case o.Seen.Defined:
		out = append(out, "No significant result is expected: detecting a difference as small as the observed one needs over 100 times as many "+units+".")
	default:
		out = append(out, "There is not enough data yet to estimate when the run will have a result.")
	}
	if o.Detectable.Defined {
		sizeLabel := "the current"
		if r.Method.Plan != nil && r.StoppedAt == nil {
			sizeLabel = "the planned"
		}
		out = append(out, fmt.Sprintf("With %s %s %s, the minimum detectable effect is a lift of %s, at %s power. The test may miss a smaller lift.",
			sizeLabel, words.Count(o.Units), units, percent(o.Detectable), power))
	}
	return out
}

// planText returns a sentence on when a group sequential test gets its next verdict.
func (o Outlook) planText(p Plan, units string) string {
	switch {
	case p.Pending != nil:
		return "The next verdict is due within " + daysText(o.Days) + "."
	case p.Next != 0:
		return "The next verdict is due " + p.nextText(units) + o.waitText(units) + "."
	case p.Look == p.Looks:
		return "The plan is complete. Stop the run for an analysis of all outcomes."
	}
	return "The next verdict is due when the " + units + " have been counted."
}

// waitText returns a clause that estimates how long the run needs to reach the required sample size, or "".
func (o Outlook) waitText(units string) string {
	switch {
	case o.Days > maxOutlookDays:
		return ": in more than a year, at the current traffic"
	case o.Days > 0:
		return fmt.Sprintf(": in about %s, at %s new %s a day", daysText(o.Days), words.Count(int64(math.Ceil(o.PerDay.Value))), units)
	case o.PerDay.Defined:
		return ", but no new " + units + " are arriving"
	}
	return ""
}
