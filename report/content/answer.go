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

// Answered reports whether the report has an actionable result: either a treatment is ahead by a valid test, or no
// future data can change the verdict.
func (r Report) Answered() bool {
	if r.SRM.Mismatch || r.Checks.hasPreExposureBias() || len(r.Edits) > 0 {
		return false
	}
	c, why := r.rankByFirstGoal()
	return why == "" && (c.final || r.Standing() != Open)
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
	c, why := r.rankByFirstGoal()
	if why != "" || !c.canHaveWinner || r.SRM.Mismatch {
		return nil
	}
	for _, better := range c.better {
		keys = append(keys, better.Treatment)
	}
	return keys
}

func decide(r Report) (answer, winner string, standing Standing) {
	if r.SRM.Mismatch {
		return "No answer: the units are not split as the weights say, so that no figure can be trusted.", "", Invalid
	}
	c, why := r.rankByFirstGoal()
	var named []Result
	switch {
	case why != "":
		return why, "", Open
	case c.leader != nil && len(c.rivals) == 0:
		answer, winner, named = c.winnerText(c.leader.Treatment, *c.leader, false), c.leader.Treatment, []Result{*c.leader}
	case c.leader != nil:
		answer, named = c.noSingleWinnerText(), c.better
	case c.worse == len(c.others):
		answer, winner, named = c.winnerText(c.control.Treatment+", the control,", *c.mostSignificant, true), c.control.Treatment, c.others
	case r.bias() != "":
		return "No sure answer: " + r.bias() + ". As it stands: " + c.noWinnerText(), "", Doubtful
	default:
		return c.noWinnerText(), "", Open
	}
	drawbacks := c.caveatsText(r, named) + r.Checks.interactionCaveat()
	if answer, standing = answer+drawbacks, Sure; drawbacks != "" || len(r.Warnings) > 0 {
		standing = Doubtful
	}
	if c.leader != nil && len(c.rivals) == 0 {
		answer += c.alsoBeatsText()
	}
	switch {
	case r.bias() != "":
		return "No sure answer: " + r.bias() + ". As it stands, " + answer, "", Doubtful
	case r.StoppedAt == nil && drawbacks != "" && (r.Checks.interactionCaveat() != "" || c.looks > 0):
		return answer, "", standing
	case r.StoppedAt == nil:
		return answer + " It holds although the run goes on.", "", standing
	}
	return answer, winner, standing
}

// bias returns the reason why the report's groups are not comparable, or "" if they are.
func (r Report) bias() string {
	switch {
	case r.Checks.hasPreExposureBias():
		return "the groups differed before they saw their treatments"
	case len(r.Edits) == 0:
		return ""
	case r.Edits[0].What != "":
		return r.Edits[0].What + ", which may bias the result"
	}
	return "the experiment was edited on the way, which may have made the difference"
}

// rankByFirstGoal ranks the treatments on the first goal. If no ranking is possible, why is the answer text that
// explains the reason.
func (r Report) rankByFirstGoal() (c ranking, why string) {
	none := "No answer yet: "
	if r.StoppedAt != nil {
		none = "No answer: "
	}
	first := r.firstGoal()
	switch {
	case !slices.ContainsFunc(r.Treatments, func(t Treatment) bool { return t.Exposed > 0 }):
		return c, none + "no unit has seen its treatment."
	case first == nil:
		return c, "No answer: there is no metric that decides."
	case first.Problem != "":
		return c, "No answer: " + first.Problem + "."
	case r.Method.FixedHorizon && r.StoppedAt == nil:
		return c, "No answer yet: the result is judged once, when the run is over."
	case r.Method.Plan != nil && r.Method.Plan.Look == 0:
		return c, "No answer yet: the first verdict comes " + cmp.Or(r.Method.Plan.nextText("units"), "when the units have been counted") + "."
	}
	switch c = newRanking(r, *first); {
	case len(c.others) == 0:
		return c, "No answer: there is only one treatment."
	case c.mostSignificant != nil:
		return c, ""
	case c.others[0].Comparison.Withheld == TooFew:
		return c, none + "too few units to compare the treatments by " + c.metric.Metric + "."
	}
	return c, none + "too little has happened to compare the treatments by " + c.metric.Metric + "."
}

// firstGoal returns the report's first goal metric, or nil if there is no goal.
func (r Report) firstGoal() *Metric {
	for i, m := range r.Metrics {
		if m.DefinedAs == nil || m.DefinedAs.IsGoal() {
			return &r.Metrics[i]
		}
	}
	return nil
}
