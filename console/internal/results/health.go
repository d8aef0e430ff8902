package results

import (
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// HealthCheck is the outcome of one check of whether a run's results can be trusted.
type HealthCheck struct {
	Name    string
	Outcome display.Label
	Text    string
}

// The CSS classes of the outcomes of a check.
const (
	checkPassed = "fine"
	checkFailed = "bad"
)

// checkOutcome returns the label of a check. ran is false if there was too little data for the check.
func checkOutcome(ran, failed bool) display.Label {
	switch {
	case failed:
		return display.Label{Class: checkFailed, Sign: "⚠", Text: "failed"}
	case ran:
		return display.Label{Class: checkPassed, Sign: "✓", Text: "passed"}
	}
	return display.Label{Class: "none", Sign: "…", Text: "not enough data"}
}

// Checks returns the outcomes of all health checks of the report.
func (out *Result) Checks() []HealthCheck {
	r := out.Report
	checks := []HealthCheck{{"Sample ratio mismatch (SRM)", checkOutcome(r.SRM.P.Defined, r.SRM.Mismatch), out.Split}}
	if c := r.Checks; c != nil {
		text := fmt.Sprintf("Tests whether the groups already differed on %s in the %d days before exposure.", c.Metric, content.BeforeDays)
		checks = append(checks, HealthCheck{"Pre-experiment balance", checkOutcome(c.Before.P.Defined, c.Before.Alarm), text})
		if len(c.Overlaps) > 0 {
			checks = append(checks, interactionCheck(*c))
		}
	}
	if r.LeftOut.IsUneven {
		checks = append(checks, HealthCheck{out.nameUnits("Excluded units"), checkOutcome(true, true), out.nameUnits("The exclusion of units with two treatments affects the groups unevenly.")})
	}
	edits := HealthCheck{"Edits during the run", checkOutcome(true, len(r.Edits) > 0), "No edit has biased the results."}
	if len(r.Edits) > 0 {
		edits.Text = "The results may be biased by " + words.CountNoun(len(r.Edits), "edit") + "."
	}
	killSwitch := HealthCheck{"Kill switch", checkOutcome(true, false), "No kill switch has been active while events were counted."}
	if len(r.KillSwitches) > 0 {
		killSwitch.Outcome, killSwitch.Text = display.Label{Class: "warning", Sign: "!", Text: "warning"}, "No treatment was served in the periods under a kill switch, which are listed below."
	}
	if checks = append(checks, edits, killSwitch); len(r.Withdrawals) > 0 {
		text := out.nameUnits("The units of a withdrawn treatment did not get that treatment in the periods that are listed below.")
		checks = append(checks, HealthCheck{"Withdrawn treatments", display.Label{Class: "warning", Sign: "!", Text: "warning"}, text})
	}
	return checks
}

func interactionCheck(c content.Checks) HealthCheck {
	var others []string
	ran, failed := false, false
	for _, o := range c.Overlaps {
		others, ran, failed = append(others, o.Experiment), ran || o.P.Defined, failed || o.Alarm
	}
	text := "Tests whether the effect depends on the treatment in an overlapping experiment: " + strings.Join(others, ", ") + "."
	return HealthCheck{"Interactions", checkOutcome(ran, failed), text}
}

// KillSwitches returns the periods under a kill switch and the withdrawals, oldest first, with display names in the reasons that xpd gave.
func (out *Result) KillSwitches() (periods []experiment.KillSwitchPeriod) {
	for _, p := range slices.Concat(out.Report.KillSwitches, out.Report.Withdrawals) {
		if p.Author == AutomaticAuthor {
			p.Reason = out.names.Reason(p.Reason)
		}
		periods = append(periods, p)
	}
	slices.SortStableFunc(periods, func(a, b experiment.KillSwitchPeriod) int { return a.From.Compare(b.From) })
	return periods
}

// Health summarizes the checks and the warnings of the report.
func (out *Result) Health() display.Label {
	outcomes := map[string]int{}
	for _, c := range out.Checks() {
		outcomes[c.Outcome.Class]++
	}
	switch {
	case outcomes[checkFailed] > 0:
		return display.Label{Class: checkFailed, Sign: "⚠", Text: words.CountNoun(outcomes[checkFailed], "health check") + " failed"}
	case len(out.Report.Warnings) > 0:
		return display.Label{Class: "warning", Sign: "!", Text: words.CountNoun(len(out.Report.Warnings), "health warning")}
	case !out.Report.SRM.P.Defined || out.Report.Exposed() == 0:
		return display.Label{Class: "none", Sign: "…", Text: out.nameUnits("too few units for health checks")}
	}
	return display.Label{Class: checkPassed, Sign: "✓", Text: "no health problems"}
}

// AutomaticAuthor is the author of the versions that xpd creates, for example after a guardrail violation.
const AutomaticAuthor = experiment.AutomaticAuthor
