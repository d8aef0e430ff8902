package autopause

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"gonum.org/v1/gonum/mathext"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
)

// minConverted is the number of units with the metric's event that the smaller of the two compared groups must have,
// observed or expected under the null hypothesis. With fewer units, the means are far from normally distributed.
const minConverted = 20

// harmSeparator separates the harms in a version's reason. isOverruled parses the reason again.
const harmSeparator = "; "

// Harm is a guardrail violation: a treatment that is worse than the control on a guardrail metric. Then is the action
// to take.
type Harm struct {
	Metric, Treatment string
	Then              experiment.OnHarm
}

// String describes the violation. The wording must not change: the text is stored in the version history, where
// isOverruled, content.Names.Reason and experiment.DescribeGuardrailStop look for it.
func (h Harm) String() string {
	return fmt.Sprintf("%s is worse in %s than in the control", h.Metric, h.Treatment)
}

// onHarm returns the action that a violation of m would trigger in e's current state, or "" if m is not monitored.
func onHarm(e experiment.Experiment, m experiment.Metric) experiment.OnHarm {
	switch {
	case !m.Guardrail || e.SwitchedOff:
	case m.OnHarm == experiment.OnHarmSwitchOff && e.State.Live(): // a paused experiment still serves its treatments
		return m.OnHarm
	case e.State == experiment.StateRunning && (m.OnHarm == experiment.OnHarmPause || len(e.Ramp) > 0):
		return experiment.OnHarmPause
	}
	return ""
}

// Harms returns the guardrail violations in a report, using an always-valid test. The significance level is divided
// among all guardrails, treatments and currencies (Bonferroni).
func Harms(e experiment.Experiment, r content.Report) []Harm {
	guardrails := slices.DeleteFunc(slices.Clone(e.Metrics), func(m experiment.Metric) bool { return onHarm(e, m) == "" })
	var harms []Harm
	for _, g := range guardrails {
		index := slices.IndexFunc(r.Metrics, func(m content.Metric) bool { return m.Metric == g.Key && m.Problem == "" })
		if index < 0 {
			continue
		}
		m := r.Metrics[index]
		level := guardrailAlpha / float64(len(guardrails)*max(1, len(m.Results)-1))
		for _, result := range m.Results {
			if h := (Harm{g.Key, result.Treatment, onHarm(e, g)}); !isMitigated(e, h) && isHarmful(g, m, controlOf(e), result.Treatment, level) {
				harms = append(harms, h)
			}
		}
	}
	return harms
}

// isHarmful reports whether a treatment violates the guardrail g in any currency. The currencies share the significance level in
// proportion to their buyers, so that a few foreign purchases hardly weaken the test of the main currency.
func isHarmful(g experiment.Metric, m content.Metric, control, treatment string, level float64) bool {
	find := func(in content.Metric, key string) content.Result {
		if i := slices.IndexFunc(in.Results, func(r content.Result) bool { return r.Treatment == key }); i >= 0 {
			return in.Results[i]
		}
		return content.Result{}
	}
	countBuyers := func(in content.Metric) float64 {
		return float64(find(in, control).Converted + find(in, treatment).Converted)
	}
	var buyers float64
	for _, in := range m.Currencies() {
		buyers += countBuyers(in)
	}
	return slices.ContainsFunc(m.Currencies(), func(in content.Metric) bool {
		return harmPValue(g, find(in, control), find(in, treatment))*buyers < level*countBuyers(in)
	})
}

func controlOf(e experiment.Experiment) string {
	for _, t := range e.Treatments {
		if t.Control {
			return t.Key
		}
	}
	return ""
}

// isMitigated reports whether a user has already applied the equivalent of the action to the harmful treatment:
// withdrawn it or, for a pause, set its weight to 0.
func isMitigated(e experiment.Experiment, h Harm) bool {
	return slices.ContainsFunc(e.Treatments, func(t experiment.Treatment) bool {
		return t.Key == h.Treatment && (t.Emptied || t.Weight == 0 && h.Then == experiment.OnHarmPause)
	})
}

// harmPValue returns the always-valid p-value for the null hypothesis that a treatment is no worse than the guardrail
// allows.
func harmPValue(g experiment.Metric, control, treated content.Result) float64 {
	c := treated.Comparison
	if c == nil || control.Units == 0 || treated.Units == 0 {
		return 1
	}
	a, b := float64(control.Units), float64(treated.Units)
	difference, lift, p := c.Difference.Estimate, c.Lift.Estimate, c.NominalP()
	if c.Adjusted != nil {
		difference, lift = c.Adjusted.Difference.Estimate, c.Adjusted.Lift.Estimate
	}
	smaller := treated
	if a < b {
		smaller = control
	}
	converted := max(float64(smaller.Converted), min(a, b)*float64(control.Converted+treated.Converted)/(a+b))
	if !p.Defined || (difference.Value > 0) != g.LowerIsBetter || converted < minConverted {
		return 1
	}
	z := -mathext.NormalQuantile(max(p.Value, 1e-300) / 2) // the lower bound keeps z finite if p has underflowed to 0
	if g.OnHarm != "" && lift.Defined && g.Margin > 0 {
		z *= max(0, 1-g.Margin/math.Abs(lift.Value)) / (1 + g.Margin) // the margin is relative to the control's value, which has its own error
	}
	return stats.Watched(z*z, 1, int64(4*a*b/(a+b))) // the equivalent sample size for an even split
}

// isOverruled reports whether xpd has already acted on this harm in this run. If so, a user has since resumed the
// experiment deliberately.
func isOverruled(h Harm, run *experiment.Run, versions []experiment.Version) bool {
	return slices.ContainsFunc(versions, func(v experiment.Version) bool {
		return v.Author == Author && v.Run != nil && run != nil && v.Run.No == run.No &&
			(v.SwitchedOff || h.Then == experiment.OnHarmPause) && slices.Contains(strings.Split(v.Reason, harmSeparator), h.String())
	})
}

// reasonOf returns the reason to record in the version history for harms, or "" if there are none.
func reasonOf(harms []Harm) string {
	texts := make([]string, len(harms))
	for i, h := range harms {
		texts[i] = h.String()
	}
	return strings.Join(texts, harmSeparator)
}
