package content

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
)

// Finding is the verdict on one treatment for one metric.
type Finding string

// The findings. Their values appear in JSON and must not change. Label returns the text to display.
const (
	Better    Finding = "better"                // significantly better than the control
	Worse     Finding = "worse"                 // significantly worse than the control
	Holds     Finding = "holds"                 // a guardrail is within its margin
	Unclear   Finding = "no difference yet"     // the difference is not significant so far
	Unlikely  Finding = "no difference"         // the analysis is final and found no significant difference
	NoVerdict Finding = "no verdict"            // one analysis of a group sequential test found no significant difference
	Untested  Finding = "too little to compare" // the data do not allow a test
	Young     Finding = "too few yet"           // the run continues, and has too little data for a meaningful interval
	Waiting   Finding = "is judged later"       // the test method allows no verdict yet
	Untrusted Finding = "cannot be trusted"     // events are missing, or the SRM check or the pre-experiment balance check failed

	Exploratory Finding = "exploratory" // the report covers a date range, for which no test is valid
)

// Label returns the text to display for the finding.
func (f Finding) Label() string {
	switch f {
	case Holds:
		return "within margin"
	case Unclear:
		return "not significant yet"
	case Unlikely:
		return "not significant"
	case Untested:
		return "insufficient data"
	case Young:
		return "needs more data"
	case Waiting:
		return "not tested yet"
	case Better, Worse, NoVerdict, Untrusted, Exploratory:
	}
	return string(f)
}

// Verdict returns a one-line summary of which treatments are better or worse than the control on a metric.
func (r Report) Verdict(m Metric) string {
	if m.Problem != "" {
		return "no result: " + m.Problem
	}
	byFinding, scale := make(map[Finding][]string), m.Scale(r.Method)
	clearest := math.Inf(1) // factor by which the sample must grow for the clearest difference to become significant
	for _, result := range m.Results {
		c := result.Comparison
		if c == nil {
			continue
		}
		v := r.Find(m, *c)
		effect, lift, _ := c.Shown(r.Method)
		text := result.Treatment
		if size := scale.formatEffect(effect, lift); size != undefined && v != Waiting {
			text += " " + size
		}
		if earlier := c.earlierVerdictInForce(r.Alpha); earlier != nil {
			text = fmt.Sprintf("%s %s at interim analysis %d", result.Treatment, scale.formatEffect(earlier.Difference, earlier.Lift), earlier.Look)
		}
		if r.Caveat(m, *c) != "" {
			text += " (not confirmed by later data)"
		}
		byFinding[v] = append(byFinding[v], text)
		if v == Unclear && effect.Interval.Defined && effect.Estimate.Value != 0 {
			half := (effect.Interval.High - effect.Interval.Low) / 2
			clearest = min(clearest, half/effect.Estimate.Value*half/effect.Estimate.Value)
		}
	}
	var parts []string
	for _, v := range []Finding{Better, Worse, Holds, Unclear, Unlikely, Untested, Young, Waiting, Untrusted, Exploratory} {
		if len(byFinding[v]) > 0 {
			parts = append(parts, v.Label()+": "+strings.Join(byFinding[v], ", "))
		}
	}
	for _, in := range m.Currencies()[1:] {
		if worse := r.listWorseOn(in); len(worse) > 0 {
			parts = append(parts, "worse in "+in.Currency+": "+strings.Join(worse, ", "))
		}
	}
	return strings.Join(parts, "; ") + r.sampleSizeHint(m, clearest)
}

// listWorseOn returns the treatments whose verdict on m is Worse.
func (r Report) listWorseOn(m Metric) (treatments []string) {
	for _, result := range m.Results {
		if result.Comparison != nil && r.Find(m, *result.Comparison) == Worse {
			treatments = append(treatments, result.Treatment)
		}
	}
	return treatments
}

// Find returns the verdict (the Finding) for a comparison on metric m.
func (r Report) Find(m Metric, c Comparison) Finding {
	effect, _, _ := c.Shown(r.Method)
	isTolerated := m.DefinedAs != nil && m.DefinedAs.Guardrail && m.isWithinMargin(c, r.Method)
	switch {
	case r.SRM.Mismatch || r.hasUnlikeGroups() || r.lacksEvents(&m):
		return Untrusted
	case c.Withheld == NotYet || r.Method.FixedHorizon && r.StoppedAt == nil:
		return Waiting
	case !r.DateRange.IsZero():
		return Exploratory
	case m.Direction(c, r.Alpha) > 0:
		return Better
	case m.Direction(c, r.Alpha) < 0 && (effect.Estimate.Defined && !isTolerated || c.Earlier != nil):
		return Worse
	case c.Withheld == TooFew && r.StoppedAt == nil:
		return Young
	case !c.Decided() || !effect.Estimate.Defined:
		return Untested
	case isTolerated:
		return Holds
	case r.isFinal(m):
		return Unlikely
	}
	return Unclear
}

// Caveat returns a short phrase if later data do not confirm the verdict of an earlier interim
// analysis, and otherwise "". It also returns "" if the later data are significant in the opposite direction, because their
// verdict then replaces the earlier verdict. Tables print the phrase beside the Finding.
func (r Report) Caveat(m Metric, c Comparison) string {
	if m.confirmsEarlier(c, r.Alpha) || c.isSignificant(r.Alpha) {
		return ""
	}
	return fmt.Sprintf("interim analysis %d; not confirmed by later data", c.Earlier.Look)
}

// confirmsEarlier reports whether the latest data support the comparison's earlier verdict, if it has one.
func (m Metric) confirmsEarlier(c Comparison, alpha float64) bool {
	if c.Earlier == nil {
		return true
	}
	difference, p := c.Difference.Estimate, c.NominalP()
	if a := c.Adjusted; a != nil {
		difference = a.Difference.Estimate
	}
	sameDirection := (m.gain(difference) > 0) == c.Earlier.Better
	return sameDirection && p.Defined && p.Value < alpha
}

// isWithinMargin reports whether the confidence interval rules out that a guardrail is worse by its margin or more.
func (m Metric) isWithinMargin(c Comparison, method Method) bool {
	_, effect, _ := c.Shown(method)
	lift := effect.Interval
	if !lift.Defined {
		return false
	}
	worst := lift.Low
	if m.LowerIsBetter {
		worst = -lift.High
	}
	return worst > -m.DefinedAs.Margin
}

// formatRough rounds an uncertain number up to two significant digits and formats it.
func formatRough(v float64) string {
	unit := math.Pow10(max(0, int(math.Log10(v))-1))
	return words.Count(int64(math.Ceil(v/unit) * unit))
}

// sampleSizeHint returns a clause that estimates how many units and days the clearest difference needs to become
// significant, or "". growth is the factor by which the sample must grow, given that intervals shrink with the square
// root of the sample size.
func (r Report) sampleSizeHint(m Metric, growth float64) string {
	const (
		maxGrowth = 100
		week      = 7 * 24 * time.Hour
		maxWait   = 90 * 24 * time.Hour
	)
	if !(growth > 1) || math.IsInf(growth, 1) || r.isPlanned(m) {
		return ""
	}
	if growth > maxGrowth {
		return "; detecting a difference this small needs over 100 times as many units"
	}
	units := int64(0)
	for _, result := range m.Results {
		units += result.Units
	}
	noun := "units"
	if m.Kind.Traits().Quantile || m.DefinedAs != nil && m.DefinedAs.Per != "" {
		noun = "units with data"
	}
	text := fmt.Sprintf("; the clearest difference needs about %s %s to become significant", formatRough(growth*float64(units)), noun)
	// The arrival rate is unknown for a run that has just started or whose units were imported.
	if age := r.GeneratedAt.Sub(r.StartedAt); age >= week {
		if wait := time.Duration(float64(age) * (growth - 1)); wait < maxWait {
			text += fmt.Sprintf(", in %d days", int(wait.Hours()/24)+1)
		}
	}
	return text
}
