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

// fewestActs is how many units with the metric's event the smaller of two treatments must have, or would
// have if they were alike. Means of fewer are far from normal.
const fewestActs = 20

// between parts the harms in the reason of a version, from which they are read again.
const between = "; "

// Harm is a treatment that is worse than the control by a guardrail.
type Harm struct {
	Metric, Treatment string
	Then              experiment.OnHarm
}

func (h Harm) String() string {
	return fmt.Sprintf("%s is worse in %s than in the control", h.Metric, h.Treatment)
}

// onHarm returns what a metric has xpd do now, "" if it is not watched.
func onHarm(e experiment.Experiment, m experiment.Metric) experiment.OnHarm {
	switch {
	case !m.Guardrail || e.SwitchedOff:
	case m.OnHarm == experiment.OnHarmSwitchOff && e.State.Live(): // units of a paused one still get it
		return m.OnHarm
	case e.State == experiment.StateRunning && (m.OnHarm == experiment.OnHarmPause || len(e.Ramp) > 0):
		return experiment.OnHarmPause
	}
	return ""
}

// Harms returns those that a report shows, by a test that holds however often it is made. All
// guardrails and treatments share one bound.
func Harms(e experiment.Experiment, r content.Report) []Harm {
	guardrails := slices.DeleteFunc(slices.Clone(e.Metrics), func(m experiment.Metric) bool { return onHarm(e, m) == "" })
	var harms []Harm
	for _, g := range guardrails {
		at := slices.IndexFunc(r.Metrics, func(m content.Metric) bool { return m.Metric == g.Key && m.Problem == "" })
		if at < 0 {
			continue
		}
		results := r.Metrics[at].Results
		control := slices.IndexFunc(results, func(r content.Result) bool { return r.Treatment == controlOf(e) })
		bound := guardrailAlpha / float64(len(guardrails)*max(1, len(results)-1))
		for _, result := range results {
			h := Harm{g.Key, result.Treatment, onHarm(e, g)}
			if control >= 0 && !dealtWith(e, h) && chance(g, results[control], result) < bound {
				harms = append(harms, h)
			}
		}
	}
	return harms
}

func controlOf(e experiment.Experiment) string {
	for _, t := range e.Treatments {
		if t.Control {
			return t.Key
		}
	}
	return ""
}

// dealtWith reports whether somebody has done to the treatment alone what xpd would do to all.
func dealtWith(e experiment.Experiment, h Harm) bool {
	return slices.ContainsFunc(e.Treatments, func(t experiment.Treatment) bool {
		return t.Key == h.Treatment && (t.Emptied || t.Weight == 0 && h.Then == experiment.OnHarmPause)
	})
}

// chance returns the p-value, at any time, of a treatment being no worse than the guardrail allows.
func chance(g experiment.Metric, control, treated content.Result) float64 {
	c := treated.Comparison
	if c == nil || control.Units == 0 || treated.Units == 0 {
		return 1
	}
	a, b := float64(control.Units), float64(treated.Units)
	difference, lift, p := c.Difference.Estimate, c.Lift.Estimate, c.P
	if c.Adjusted != nil {
		difference, lift, p = c.Adjusted.Difference.Estimate, c.Adjusted.Lift.Estimate, c.Adjusted.P
	}
	smaller := treated
	if a < b {
		smaller = control
	}
	acts := max(float64(smaller.Converted), min(a, b)*float64(control.Converted+treated.Converted)/(a+b))
	if !p.Defined || (difference.Value > 0) != g.LowerIsBetter || acts < fewestActs {
		return 1
	}
	z := -mathext.NormalQuantile(max(p.Value, 1e-300) / 2)
	if c.Test == content.TestWelchT && c.Adjusted == nil {
		// A small treatment that has had no large order yet seems to vary little, too: judge it
		// also by how much all units vary.
		z = min(z, math.Abs(difference.Value)/math.Sqrt((a*control.Variance.Value+b*treated.Variance.Value)/(a*b)))
	}
	if g.OnHarm != "" && lift.Defined && g.Margin > 0 {
		z *= max(0, 1-g.Margin/math.Abs(lift.Value)) / (1 + g.Margin) // the margin is a share of a value that varies as well
	}
	return stats.Watched(z*z, 1, int64(4*a*b/(a+b))) // as many units, split evenly, would tell as much
}

// overruled reports whether xpd has acted on a harm in this run before. As the experiment goes on,
// somebody has seen that, and decided otherwise.
func overruled(h Harm, run *experiment.Run, versions []experiment.Version) bool {
	return slices.ContainsFunc(versions, func(v experiment.Version) bool {
		return v.Author == Author && v.Run != nil && run != nil && v.Run.No == run.No &&
			(v.SwitchedOff || h.Then == experiment.OnHarmPause) && slices.Contains(strings.Split(v.Reason, between), h.String())
	})
}

func reasonOf(harms []Harm) string {
	texts := make([]string, len(harms))
	for i, h := range harms {
		texts[i] = h.String()
	}
	return strings.Join(texts, between)
}
