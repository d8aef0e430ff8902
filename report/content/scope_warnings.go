package content

import (
	"fmt"
	"slices"
)

// recordingCaveat returns the sentence to append to a verdict on m if a check has found that the treatment affects which events count, and
// otherwise "". The verdict stays, because a treatment can also cause such a difference legitimately.
func (r Report) recordingCaveat(m Metric) string {
	lacksProperty := slices.ContainsFunc(r.DoubtfulConditions, func(c DoubtfulCondition) bool { return c.Metric == m.Metric && c.Problem == UnevenProperty })
	if r.UnevenMerges || m.UnevenValues || lacksProperty || slices.Contains(r.UnevenTiming, m.Event) || slices.Contains(r.RetriedFunnels, m.Metric) {
		return " However, the treatments also differ in which of their events count, so read the warnings before you decide."
	}
	if slices.Contains(r.DisorderedFunnels, m.Metric) {
		return " However, the funnel misses many steps because of their timestamps, so read the warnings before you decide."
	}
	return ""
}

// scopeWarnings describes the cases in which the rules for which events count can distort a result.
func (r Report) scopeWarnings() (warnings []string) {
	for _, event := range r.UnevenTiming {
		if r.Checks.hasPreExposureBias() {
			break // The warning of the balance check describes the same events and names both possible causes.
		}
		warnings = append(warnings, fmt.Sprintf("Events of the type %q precede the exposure more often in one treatment. These events do not count, which can look like "+
			"an effect. Check whether a treatment reports its exposures later, and whether the events have only a date. To count them, use xpd report --tolerance 24h.", event))
	}
	for _, event := range r.EarlyEvents {
		warnings = append(warnings, fmt.Sprintf("Over a quarter of the counted events of the type %q precede the exposure by less than a minute. If these events "+
			"lead to the exposure, the treatment cannot affect them, and they make the lifts look smaller. To exclude them, use xpd report --tolerance 0s.", event))
	}
	for _, key := range r.EarlyFunnels {
		warnings = append(warnings, "Many units took the first step of the funnel "+key+" shortly before their exposure, so the funnel counts them only if they repeat "+
			"that step. Start the funnel with a step that follows the exposure.")
	}
	for _, key := range r.DisorderedFunnels {
		warnings = append(warnings, "Many units drop out of the funnel "+key+" only because a step is dated a few seconds before the preceding step, or has only a date. "+
			"Send the full time, and check the clocks of the senders. In SQL, now() is the start of the transaction, so give xpd.track the argument occurred_at => now() if an order's time is now().")
	}
	for _, key := range r.RetriedFunnels {
		warnings = append(warnings, "Some units complete the funnel "+key+" only in a later attempt, and their share depends on the treatment. These units do not count, "+
			"because the window starts at a unit's first attempt, so a treatment that causes earlier attempts looks worse. Compare the funnel without a window too.")
	}
	for _, key := range r.WindowsWithoutData {
		warnings = append(warnings, "The metric "+key+" counts units whose window began after the last event of its type, so its values are too low. "+
			"Check whether the events still arrive. For a past experiment, select a date range that ends with the events.")
	}
	if r.UnevenMerges {
		warnings = append(warnings, "The share of the units that sign in depends on the treatment. An account's events, such as purchases on another device, count "+
			"only after its visitor's ID is merged, so a treatment with more sign-ins can lead without causing those events. "+
			"That treatment can also lose its buyers as units with two treatments. Compare a metric that needs no account.")
	}
	if r.CountsPastItsEnd {
		warnings = append(warnings, "All exposures were imported, and many counted events are from over a week after the last exposure. If the experiment had ended "+
			"by then, these events dilute the effects. Select a date range that ends with the experiment, or give the metrics a window.")
	}
	return warnings
}
