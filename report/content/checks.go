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
	P     figure.Number `json:"p"` // Null if there is too little data.
	Alarm bool          `json:"alarm"`
}

// Overlap tests that the effects are the same in all treatments of another experiment.
//
//openapi:name ReportOverlap
type Overlap struct {
	Check

	Experiment string `json:"experiment"`
	Units      int64  `json:"units"` // The number of units in both experiments.
}

// hasPreExposureBias reports whether the groups already differed before exposure.
func (c *Checks) hasPreExposureBias() bool { return c != nil && c.Before.Alarm }

// Quiet returns a line of text for each check that raised no alarm.
func (c *Checks) Quiet() (lines []string) {
	if c == nil {
		return nil
	}
	switch {
	case !c.Before.P.Defined:
		lines = append(lines, "before the exposure: too few events to compare the groups")
	case !c.Before.Alarm:
		lines = append(lines, "before the exposure: the groups were alike by "+c.Metric)
	}
	var others []string
	for _, o := range c.Overlaps {
		if o.P.Defined && !o.Alarm {
			others = append(others, o.Experiment)
		}
	}
	if others != nil {
		lines = append(lines, "no sign that the effect depends on what units get in "+strings.Join(others, ", "))
	}
	return lines
}

func (c *Checks) warnings() (out []string) {
	if c == nil {
		return nil
	}
	if c.Before.Alarm {
		out = append(out, fmt.Sprintf("The groups differed by %s in the %d days before they saw their treatments (p %s). "+
			"Either exposures are confirmed too late, or who is assigned or exposed is not left to chance.", c.Metric, BeforeDays, pValue(c.Before.P)))
	}
	for _, o := range c.Overlaps {
		if o.Alarm {
			out = append(out, fmt.Sprintf("The effect on %s depends on what units get in %s (%s in both, p %s): it is another one without that experiment. "+
				"To tell them apart, run them in one layer, or as factors of one experiment.", c.Metric, o.Experiment, words.Count(o.Units), pValue(o.P)))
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
	return " But that depends on what units get in " + strings.Join(others, ", ") + "."
}
