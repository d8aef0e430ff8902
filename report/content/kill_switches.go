package content

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
)

// isSwitchedOff reports whether a kill switch is still active.
func (r Report) isSwitchedOff() bool {
	return slices.ContainsFunc(r.KillSwitches, func(p experiment.KillSwitchPeriod) bool { return p.To.IsZero() })
}

// timeSwitchedOff returns the time in which at least one kill switch was active.
func (r Report) timeSwitchedOff() (total time.Duration) {
	var counted time.Time // the end of the time that total includes
	for _, p := range r.KillSwitches {
		if p.To.IsZero() {
			p.To = r.GeneratedAt
		}
		if p.From.Before(counted) {
			p.From = counted
		}
		if p.To.After(p.From) {
			total, counted = total+p.To.Sub(p.From), p.To
		}
	}
	return total
}

// killSwitchWarning explains how the time under a kill switch affects the results. r must have at least one such period.
func (r Report) killSwitchWarning() string {
	text := fmt.Sprintf("The kill switch of %s was active for %s", joinSubjects(r.KillSwitches), words.Elapsed(r.timeSwitchedOff()))
	if r.isSwitchedOff() {
		text += " so far"
	}
	if r.Exposed() == 0 {
		return text + ". No unit is enrolled while a kill switch is active."
	}
	return text + ". No unit got its treatment in that time, but the events count, which dilutes the effects. " +
		"To see the effects without that time, select a date range that ends before it."
}

// dilutionWarnings describes KillSwitches, Withdrawals and Interference.
func (r Report) dilutionWarnings() (warnings []string) {
	if len(r.KillSwitches) > 0 {
		warnings = append(warnings, r.killSwitchWarning())
	}
	if len(r.Withdrawals) > 0 {
		warnings = append(warnings, r.withdrawalWarning())
	}
	return append(warnings, r.interferenceWarnings()...)
}

// withdrawalWarning explains how withdrawals affect the results. r must have at least one withdrawal.
func (r Report) withdrawalWarning() string {
	return fmt.Sprintf("Units of %s did not get their treatment while it was withdrawn, but their events count, which dilutes the effects. "+
		"To see the effects without that time, select a date range that ends before it.", joinSubjects(r.Withdrawals))
}

// joinSubjects names each subject of the periods once.
func joinSubjects(periods []experiment.KillSwitchPeriod) string {
	var subjects []string
	for _, p := range periods {
		if !slices.Contains(subjects, p.Subject()) {
			subjects = append(subjects, p.Subject())
		}
	}
	return strings.Join(subjects, " or ")
}

// writeKillSwitches writes a line for each period under a kill switch, and for each withdrawal.
func (r Report) writeKillSwitches(b *strings.Builder) {
	format := func(t time.Time) string { return t.UTC().Format(minuteLayout) }
	for _, p := range r.KillSwitches {
		writeParagraph(b, "", "kill switch: "+p.Describe(format))
	}
	for _, p := range r.Withdrawals {
		writeParagraph(b, "", "withdrawal: "+p.Describe(format))
	}
}
