package console

import (
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// healthCheck is the outcome of one check of whether a run's results can be trusted.
type healthCheck struct {
	Name    string
	Outcome label
	Text    string
}

// The CSS classes of the outcomes of a check.
const (
	checkPassed = "fine"
	checkFailed = "bad"
)

// checkOutcome returns the label of a check. ran is false if there was too little data for the check.
func checkOutcome(ran, failed bool) label {
	switch {
	case failed:
		return label{Class: checkFailed, Sign: "⚠", Text: "failed"}
	case ran:
		return label{Class: checkPassed, Sign: "✓", Text: "passed"}
	}
	return label{Class: "none", Sign: "…", Text: "not enough data"}
}

// Checks returns the outcomes of all health checks of the report.
func (out *result) Checks() []healthCheck {
	r := out.Report
	checks := []healthCheck{{"Sample ratio mismatch (SRM)", checkOutcome(r.SRM.P.Defined, r.SRM.Mismatch), out.Split}}
	if c := r.Checks; c != nil {
		text := fmt.Sprintf("Tests whether the groups already differed on %s in the %d days before exposure.", c.Metric, content.BeforeDays)
		checks = append(checks, healthCheck{"Pre-experiment balance", checkOutcome(c.Before.P.Defined, c.Before.Alarm), text})
		if len(c.Overlaps) > 0 {
			checks = append(checks, interactionCheck(*c))
		}
	}
	edits := healthCheck{"Edits during the run", checkOutcome(true, len(r.Edits) > 0), "No edit has biased the results."}
	if len(r.Edits) > 0 {
		edits.Text = "The results may be biased by " + words.CountNoun(len(r.Edits), "edit") + "."
	}
	killSwitch := healthCheck{"Kill switch", checkOutcome(true, false), "No kill switch has been active while events were counted."}
	if len(r.KillSwitches) > 0 {
		killSwitch.Outcome, killSwitch.Text = label{Class: "warning", Sign: "!", Text: "warning"}, "No unit got its treatment in the periods under a kill switch, which are listed below."
	}
	if checks = append(checks, edits, killSwitch); len(r.Withdrawals) > 0 {
		text := "The units of a withdrawn treatment did not get that treatment in the periods that are listed below."
		checks = append(checks, healthCheck{"Withdrawn treatments", label{Class: "warning", Sign: "!", Text: "warning"}, text})
	}
	return checks
}

func interactionCheck(c content.Checks) healthCheck {
	var others []string
	ran, failed := false, false
	for _, o := range c.Overlaps {
		others, ran, failed = append(others, o.Experiment), ran || o.P.Defined, failed || o.Alarm
	}
	text := "Tests whether the effect depends on the treatment in another experiment with the same units: " + strings.Join(others, ", ") + "."
	return healthCheck{"Interactions", checkOutcome(ran, failed), text}
}

// KillSwitches returns the periods under a kill switch and the withdrawals, oldest first, with display names in the reasons that xpd gave.
func (out *result) KillSwitches() (periods []experiment.KillSwitchPeriod) {
	for _, p := range slices.Concat(out.Report.KillSwitches, out.Report.Withdrawals) {
		if p.Author == automaticAuthor {
			p.Reason = out.names.Reason(p.Reason)
		}
		periods = append(periods, p)
	}
	slices.SortStableFunc(periods, func(a, b experiment.KillSwitchPeriod) int { return a.From.Compare(b.From) })
	return periods
}

// Health summarizes the checks and the warnings of the report.
func (out *result) Health() label {
	outcomes := map[string]int{}
	for _, c := range out.Checks() {
		outcomes[c.Outcome.Class]++
	}
	switch {
	case outcomes[checkFailed] > 0:
		return label{Class: checkFailed, Sign: "⚠", Text: words.CountNoun(outcomes[checkFailed], "health check") + " failed"}
	case len(out.Report.Warnings) > 0:
		return label{Class: "warning", Sign: "!", Text: words.CountNoun(len(out.Report.Warnings), "health warning")}
	case !out.Report.SRM.P.Defined || out.Report.Exposed() == 0:
		return label{Class: "none", Sign: "…", Text: "too few units for health checks"}
	}
	return label{Class: checkPassed, Sign: "✓", Text: "no health problems"}
}

// automaticAuthor is the author of the versions that xpd creates, for example after a guardrail violation.
const automaticAuthor = "xpd"
