package content

import (
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/stats/figure"
)

// BeforeDays is the number of days before each unit's exposure that the pre-exposure check covers.
const BeforeDays = 14

// Checks holds always-valid tests for problems that would make the first goal misleading. An alarm also appears among
// the warnings.
//
//openapi:name ReportChecks
type Checks struct {
	Metric   string    `json:"metric"`
	Units    int64     `json:"units"`  // The number of units that were checked. A large run is sampled.
	Before   Check     `json:"before"` // Tests that the groups were alike in the 14 days before exposure.
	Overlaps []Overlap `json:"overlaps,omitempty"`
}

// Check is the result of an always-valid test.
//
//openapi:inline
type Check struct {
	P     figure.Number `json:"p"`     // Null if there is too little data.
	Alarm bool          `json:"alarm"` // The test found a problem.
}

// Overlap tests for an interaction: whether the effects are the same in all treatments of another experiment.
//
//openapi:name ReportOverlap
type Overlap struct {
	Check

	Experiment string `json:"experiment"`
	Units      int64  `json:"units"` // The number of units in both experiments.
}

// hasPreExposureBias reports whether the groups already differed before exposure.
func (c *Checks) hasPreExposureBias() bool { return c != nil && c.Before.Alarm }

// hasUnlikeGroups reports whether the groups differ for another reason than their treatments.
func (r Report) hasUnlikeGroups() bool { return r.Checks.hasPreExposureBias() || r.LeftOut.IsUneven }

// Quiet returns a line of text for each check that raised no alarm.
func (c *Checks) Quiet() (lines []string) {
	if c == nil {
		return nil
	}
	switch {
	case !c.Before.P.Defined:
		lines = append(lines, "pre-experiment balance check: too few events before exposure to compare the groups")
	case !c.Before.Alarm:
		lines = append(lines, "pre-experiment balance check: passed, no difference on "+c.Metric+" before exposure")
	}
	var others []string
	for _, o := range c.Overlaps {
		if o.P.Defined && !o.Alarm {
			others = append(others, o.Experiment)
		}
	}
	if others != nil {
		lines = append(lines, "interaction check: passed, no interaction found with "+strings.Join(others, ", "))
	}
	return lines
}

// warnings returns a warning for each check that raised an alarm. c may be nil.
func (c *Checks) warnings() (out []string) {
	if c == nil {
		return nil
	}
	if c.Before.Alarm {
		out = append(out, fmt.Sprintf("The pre-experiment balance check failed: the groups differed on %s in the %d days before exposure (%s). "+
			"Either exposures are reported too late, or the assignment or exposure of units is not random.", c.Metric, BeforeDays, pValueText(c.Before.P)))
	}
	for _, o := range c.Overlaps {
		if o.Alarm {
			out = append(out, fmt.Sprintf("The effect on %s depends on the units' treatment in the experiment %s (%s in both experiments, %s). "+
				"Expect a different effect without that experiment. To separate the effects, run both experiments in one layer, or as factors of one experiment.",
				c.Metric, o.Experiment, words.CountNoun(o.Units, "unit"), pValueText(o.P)))
		}
	}
	return out
}

// interactionCaveat returns the sentence to append to the answer if other experiments interact with this experiment, or
// "".
func (c *Checks) interactionCaveat() string {
	if c == nil {
		return ""
	}
	var others []string
	for _, o := range c.Overlaps {
		if o.Alarm {
			others = append(others, o.Experiment)
		}
	}
	if others == nil {
		return ""
	}
	return " However, the effect depends on the units' treatment in " + strings.Join(others, ", ") + " (an interaction between experiments)."
}
