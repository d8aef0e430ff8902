package content

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/stats/figure"
)

// verdict is what a metric says about a treatment.
type verdict string

const (
	isBetter   verdict = "better"
	isWorse    verdict = "worse"
	holds      verdict = "holds"
	isUnclear  verdict = "no difference yet"
	isUnlikely verdict = "no difference" // and none will be found
	isUntested verdict = "too little to compare"
	isWaiting  verdict = "is judged when the run is over"
)

// Verdict says in a line for which treatments a metric is better or worse than for the control.
func (r Report) Verdict(m Metric) string {
	if m.Problem != "" {
		return "no result: " + m.Problem
	}
	found := make(map[verdict][]string)
	clearest := math.Inf(1) // how many times as many units the clearest difference takes
	for _, result := range m.Results {
		c := result.Comparison
		if c == nil {
			continue
		}
		v := r.judge(m, *c)
		text := result.Treatment
		if v != isWaiting && v != isUntested {
			text += " " + c.size(r.Method)
		}
		found[v] = append(found[v], text)
		if effect, _, _ := c.Shown(r.Method); v == isUnclear && effect.Interval.Defined && effect.Estimate.Value != 0 {
			half := (effect.Interval.High - effect.Interval.Low) / 2
			clearest = min(clearest, half/effect.Estimate.Value*half/effect.Estimate.Value)
		}
	}
	var parts []string
	for _, v := range []verdict{isBetter, isWorse, holds, isUnclear, isUnlikely, isUntested, isWaiting} {
		if len(found[v]) > 0 {
			parts = append(parts, string(v)+": "+strings.Join(found[v], ", "))
		}
	}
	return strings.Join(parts, "; ") + r.patience(m, clearest)
}

func (r Report) judge(m Metric, c Comparison) verdict {
	effect, _, _ := c.Shown(r.Method)
	switch {
	case r.Method.FixedHorizon && r.StoppedAt == nil:
		return isWaiting
	case !c.Decisive.Defined || !effect.Estimate.Defined:
		return isUntested
	case c.Decisive.Value < r.Alpha && m.gain(effect.Estimate) > 0:
		return isBetter
	case c.Decisive.Value < r.Alpha:
		return isWorse
	case m.DefinedAs != nil && m.DefinedAs.Guardrail && m.holds(c, r.Method):
		return holds
	case r.StoppedAt != nil:
		return isUnlikely
	}
	return isUnclear
}

// Shown returns what of a comparison counts by a method, and is to be shown: the effect as a
// difference and as a lift, and the p-value that goes with their intervals.
func (c Comparison) Shown(by Method) (difference, lift figure.Effect, p figure.Number) {
	difference, lift, p = c.Difference, c.Lift, c.P
	if a := c.Adjusted; a != nil {
		difference, lift, p = a.Difference, a.Lift, a.P
	}
	if w := c.Watched; w != nil && !by.FixedHorizon {
		difference.Interval, lift.Interval, p = w.Difference, w.Lift, w.P
	}
	return difference, lift, p
}

// size is the effect in percent, or as it is where there is no lift.
func (c Comparison) size(by Method) string {
	effect, lift, _ := c.Shown(by)
	return sizeText(effect, lift)
}

func sizeText(effect, lift figure.Effect) string {
	if lift.Estimate.Defined && lift.Interval.Defined {
		return signed(percent(lift.Estimate)) + " " + interval(lift.Interval, 100, " %")
	}
	return signed(number(effect.Estimate, 4)) + " " + interval(effect.Interval, 1, "")
}

func signed(text string) string {
	if strings.HasPrefix(text, "-") || text == undefined || strings.HasPrefix(text, "0 ") || text == "0" {
		return text
	}
	return "+" + text
}

// holds reports whether a guardrail cannot be worse by more than its margin.
func (m Metric) holds(c Comparison, by Method) bool {
	_, effect, _ := c.Shown(by)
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

// roughly keeps two digits of a number that is no more certain.
func roughly(v float64) string {
	unit := math.Pow10(max(0, int(math.Log10(v))-1))
	return words.Count(int64(math.Ceil(v/unit) * unit))
}

// patience says with how many units the clearest difference would show, and when: intervals
// shrink with the root of their number.
func (r Report) patience(m Metric, times float64) string {
	const (
		hopeless = 100
		week     = 7 * 24 * time.Hour
		farOff   = 90 * 24 * time.Hour
	)
	if !(times > 1) || math.IsInf(times, 1) {
		return ""
	}
	if times > hopeless {
		return "; to show one as small as this takes more than a hundred times as many units"
	}
	units := int64(0)
	for _, result := range m.Results {
		units += result.Units
	}
	text := fmt.Sprintf("; the clearest takes about %s units", roughly(times*float64(units)))
	// A run that has just begun, or whose units were imported, does not tell how many come.
	if age := r.GeneratedAt.Sub(r.StartedAt); age >= week {
		if more := time.Duration(float64(age) * (times - 1)); more < farOff {
			text += fmt.Sprintf(", in %d days", int(more.Hours()/24)+1)
		}
	}
	return text
}
