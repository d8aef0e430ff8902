package archivecmd

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/xpd-platform/xpd/report/months"
)

// removalPreview describes what archiving or retention would remove, and what would be lost.
type removalPreview struct {
	Months      []savedMonth  `json:"months"`
	Experiments []months.Need `json:"experiments,omitempty"` // the runs that need the events
	Unavailable []string      `json:"unavailable,omitempty"` // what can no longer be computed

	before string
}

// preview counts the old events, and finds the runs that need them.
func (a *archiver) preview(ctx context.Context) (removalPreview, error) {
	p := removalPreview{Months: []savedMonth{}, before: a.before}
	if err := a.scan(ctx); err != nil {
		return p, err
	}
	for _, month := range a.monthTotals() {
		p.Months = append(p.Months, savedMonth{Month: month})
	}
	p.Experiments = slices.DeleteFunc(a.plan.Experiments, func(n months.Need) bool {
		overlapsRun := func(m savedMonth) bool {
			isAfterEnd := !n.Until.IsZero() && m.Month.Month > months.Name(n.Until)
			return m.Month.Month >= months.Name(n.Since) && !isAfterEnd
		}
		return n.Do == "" && !slices.ContainsFunc(p.Months, overlapsRun)
	})
	if len(p.Months) == 0 {
		return p, nil
	}
	if len(p.Experiments) > 0 {
		p.Unavailable = []string{
			"breakdowns, daily results, the history and reports with other settings, for the experiments above",
			"the effect of new metrics, exclusions and late events on the results of the experiments above",
		}
	}
	p.Unavailable = append(p.Unavailable,
		"time series and holdout reports for these months",
		"verdicts on imported experiments and CUPED baselines that reach into these months",
		"segments by a property that a user sent only in these months")
	return p, nil
}

func (p removalPreview) write(w io.Writer) error {
	if len(p.Months) == 0 {
		_, err := fmt.Fprintln(w, "the database has no events from before", p.before)
		return err
	}
	if err := printMonths(w, p.Months); err != nil {
		return err
	}
	if len(p.Experiments) > 0 {
		fmt.Fprintln(w, "\nAffected experiments:")
	}
	for _, n := range p.Experiments {
		text := n.Do // The experiment's state and the action that the user must take first, or "" if no action is needed.
		if text == "" {
			text = "is stopped: its report stays available as a final result"
		}
		fmt.Fprintf(w, "  %s %s\n", n.Experiment, text)
	}
	fmt.Fprintln(w, "\nWithout these events, xpd cannot compute:")
	for _, text := range p.Unavailable {
		fmt.Fprintln(w, "  -", text)
	}
	return nil
}
