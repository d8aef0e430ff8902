package content

import (
	"fmt"

	"github.com/xpd-platform/xpd/internal/words"
)

// Text says how far the run is, and of when the results of its goals are.
func (p Plan) Text() string {
	text := fmt.Sprintf("It has %s of the %s units that are planned (%s).", words.Count(p.Exposed), words.Count(p.Units), words.Percent(float64(p.Exposed)/float64(p.Units)))
	if p.At != nil {
		text += fmt.Sprintf(" Goals stand as they did at look %d of %d, %s.", p.Look, p.Looks, p.At.UTC().Format(minute))
	}
	if p.Next != 0 {
		text += " The next verdict comes at " + words.Count(p.Next) + " units."
	}
	return text
}

// final reports whether nothing that is yet to come can change what m says.
func (r Report) final(m Metric) bool {
	return r.StoppedAt != nil || r.planned(m) && r.Method.Plan.Next == 0
}

// planned reports whether m is judged at the looks of a plan.
func (r Report) planned(m Metric) bool {
	return r.Method.Plan != nil && (m.DefinedAs == nil || m.DefinedAs.IsGoal())
}
