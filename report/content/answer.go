package content

import (
	"cmp"
	"slices"
)

// Standing is the status of a report's answer (its overall conclusion): whether there is a verdict, and how reliable
// the verdict is.
type Standing int

// The statuses of an answer.
const (
	Open     Standing = iota // no verdict
	Sure                     // a verdict without caveats
	Doubtful                 // a caveat or warning in the report may overturn the verdict
	Invalid                  // sample ratio mismatch: no result can be trusted
)

// Standing returns the status of the report's answer.
func (r Report) Standing() Standing {
	_, _, standing := decide(r)
	return standing
}

// Answered reports whether the report has an actionable result: either a valid test shows that a treatment or the
// control is better, or no future data can change the verdict.
func (r Report) Answered() bool {
	if r.SRM.Mismatch || r.hasUnlikeGroups() || len(r.Edits) > 0 {
		return false
	}
	c, reason := r.rankByFirstGoal()
	return reason == "" && (c.final || r.Standing() != Open)
}

// Decide returns a plain-language conclusion, and the winner's key if there is a winner and the run has stopped. The
// first goal decides. A winner must beat the control and every other treatment.
func Decide(r Report) (answer, winner string) {
	answer, winner, _ = decide(r)
	return answer, winner
}

// BeatControl returns the keys of the treatments that beat the control on the first goal. It returns nil while the run
// continues, or if the result cannot be trusted.
func BeatControl(r Report) (keys []string) {
	c, reason := r.rankByFirstGoal()
	if reason != "" || !c.canHaveWinner || r.SRM.Mismatch {
		return nil
	}
	for _, better := range c.better {
		keys = append(keys, better.Treatment)
	}
	return keys
}

// decide returns the plain-language conclusion, the winner's key (or ""), and the status of that conclusion.
func decide(r Report) (answer, winner string, standing Standing) {
	if r.SRM.Mismatch {
		cause := "The group sizes do not match the weights"
		if r.SRM.EarlierDay != "" {
			cause = "The group sizes did not match the weights during a part of the run"
		}
		return "No valid result: sample ratio mismatch (SRM). " + cause + ", so no number in this report can be trusted.", "", Invalid
	}
	c, reason := r.rankByFirstGoal()
	var named []Result // the treatments that the answer is about
	switch {
	case reason != "":
		return reason, "", Open
	case c.leader != nil && len(c.rivals) == 0:
		answer, winner, named = c.treatmentLeadsText(), c.leader.Treatment, []Result{*c.leader}
	case c.leader != nil:
		answer, named = c.noSingleWinnerText(), c.better
	case c.worse == len(c.others):
		answer, winner, named = c.controlLeadsText(), c.control.Treatment, c.others
	case r.bias() != "":
		return "Unreliable result: " + r.bias() + ". " + c.noWinnerText(), "", Doubtful
	case len(r.KillSwitches) > 0:
		return c.noWinnerText() + " However, the time under a kill switch may hide an effect.", "", Open
	case len(r.Withdrawals) > 0:
		return c.noWinnerText() + " However, the time in which a treatment was withdrawn may hide an effect.", "", Open
	case len(r.Interference) > 0:
		return c.noWinnerText() + " However, the time in which the groups got other values may hide an effect." + c.metric.currencyCaveat(), "", Open
	default:
		return c.noWinnerText() + c.metric.currencyCaveat(), "", Open
	}
	if winner != "" && c.canHaveWinner {
		answer += " " + winner + " is the winner."
	}
	if c.leader != nil && len(c.rivals) == 0 {
		answer += c.alsoBeatsText()
	}
	caveats := c.caveatsText(r, named) + c.metric.currencyCaveat() + r.Checks.interactionCaveat() + r.missingEventsCaveat() + r.LateHistory.caveat() +
		r.recordingCaveat(c.metric)
	if answer, standing = answer+caveats, Sure; caveats != "" || len(r.Warnings) > 0 {
		standing = Doubtful
	}
	switch {
	case r.bias() != "":
		return "Unreliable result: " + r.bias() + ". In the current data, " + answer, "", Doubtful
	case r.StoppedAt == nil && caveats != "" && (r.Checks.interactionCaveat()+r.recordingCaveat(c.metric) != "" || c.plannedAnalyses > 0):
		return answer, "", standing
	case r.StoppedAt == nil:
		return answer + " The result is valid already, although the experiment is still running.", "", standing
	}
	return answer, winner, standing
}

// bias returns the reason why the report's groups are not comparable, or "" if they are.
func (r Report) bias() string {
	switch {
	case r.LeftOut.IsUneven:
		return "the exclusion of units with two treatments affects the groups unevenly"
	case r.Checks.hasPreExposureBias():
		return "the groups already differed before exposure"
	case len(r.Edits) == 0:
		return ""
	case r.Edits[0].What != "":
		return r.Edits[0].What + ", which may bias the result"
	}
	return "the experiment was edited during the run, which may bias the result"
}

// rankByFirstGoal ranks the treatments on the first goal. If no ranking is possible, reason is the answer text that
// explains why. Otherwise, reason is "".
func (r Report) rankByFirstGoal() (c ranking, reason string) {
	prefix := "No result yet: "
	if r.StoppedAt != nil {
		prefix = "No result: "
	}
	first := r.firstGoal()
	switch {
	case !r.DateRange.IsZero() && r.Exposed() == 0:
		return c, "No result: no unit was first exposed in the date range."
	case !r.DateRange.IsZero():
		return c, "No verdict: the results of a date range are exploratory, because trying several ranges finds differences by chance. Decide by the whole run."
	case !slices.ContainsFunc(r.Treatments, func(t Treatment) bool { return t.Exposed > 0 }):
		return c, prefix + "no unit has been exposed to its treatment."
	case first == nil:
		return c, "No result: the experiment has no goal metric."
	case r.lacksEvents(first):
		return c, "No verdict: " + r.Missing.Describe() + "."
	case first.Problem != "":
		return c, "No result: " + first.Problem + "."
	case r.Method.FixedHorizon && r.StoppedAt == nil:
		return c, "No result yet: a fixed-horizon test is evaluated once, after the run stops."
	case r.Method.Plan != nil && r.Method.Plan.Look == 0:
		return c, "No result yet: the first verdict is due " + cmp.Or(r.Method.Plan.nextText("units"), "when the units have been counted") + "."
	}
	switch c = newRanking(r, *first); {
	case len(c.others) == 0:
		return c, "No result: the experiment has only one treatment."
	case c.mostSignificant != nil:
		return c, ""
	case c.others[0].Comparison.Withheld == TooFew:
		reason = prefix + "too few units to compare the treatments on " + c.metric.Metric + "."
		if why := c.others[0].Comparison.Untestable; why != "" && !r.isYoung() {
			reason += " Reason: " + why + "."
		}
		return c, reason
	}
	return c, prefix + "not enough data to compare the treatments on " + c.metric.Metric + "."
}

// isYoung reports whether the run has so few units that a lack of data needs no explanation.
func (r Report) isYoung() bool { return r.Exposed() < 100*int64(len(r.Treatments)) }

// firstGoal returns the report's first goal metric, or nil if there is no goal.
func (r Report) firstGoal() *Metric {
	for i, m := range r.Metrics {
		if m.DefinedAs == nil || m.DefinedAs.IsGoal() {
			return &r.Metrics[i]
		}
	}
	return nil
}
