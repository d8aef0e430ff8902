package experimentlist

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/tables"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// summaryRow is an experiment with the summary of its report. Gist is nil if no summary has been computed.
type summaryRow struct {
	client.Experiment

	Gist *content.Gist
}

// Verdict returns the label for the experiment's outcome.
func (s summaryRow) Verdict() display.Label {
	switch {
	case s.Run == nil:
		return display.Label{Class: "none", Sign: "", Text: "not started"}
	case s.Gist == nil:
		return display.Label{Class: "none", Sign: "…", Text: "not computed yet"}
	case s.Gist.Outcome == content.OutcomeUntrusted:
		return display.Label{Class: "bad", Sign: "⚠", Text: "unreliable"}
	case s.AA:
		return display.Label{Class: "none", Sign: "=", Text: "A/A test"}
	case s.Gist.Outcome == content.OutcomeWon:
		return display.Label{Class: "better", Sign: "▲", Text: "better"}
	case s.Gist.Outcome == content.OutcomeLost:
		return display.Label{Class: "worse", Sign: "▼", Text: "worse"}
	case s.Gist.Outcome == content.OutcomeEven && slices.ContainsFunc(s.Gist.Troubles, func(p string) bool { return strings.Contains(p, " is worse on ") }):
		return display.Label{Class: "same", Sign: "=", Text: "no winner"}
	case s.Gist.Outcome == content.OutcomeEven:
		return display.Label{Class: "same", Sign: "=", Text: "not significant"}
	case s.Run.StoppedAt != nil:
		return display.Label{Class: "none", Sign: "…", Text: "not enough data"}
	}
	return display.Label{Class: "none", Sign: "…", Text: "no result yet"}
}

// Change returns the lift of the best treatment, or else of the most significant treatment.
func (s summaryRow) Change() string {
	if s.Gist == nil {
		return ""
	}
	return display.Typeset(s.Gist.Change)
}

// Shows reports whether the lift that Change returns is statistically significant.
func (s summaryRow) Shows() bool {
	return !s.AA && (s.Gist.Outcome == content.OutcomeWon || s.Gist.Outcome == content.OutcomeLost)
}

// Outlook says when an active experiment is expected to have a result. It is empty if the result is known, or cannot be trusted.
func (s summaryRow) Outlook() string {
	if s.Gist == nil || !s.State.Live() || s.Gist.Outcome != content.OutcomeOpen {
		return ""
	}
	return s.Gist.When
}

// Wait returns the estimated days until the experiment has a result, for sorting. It is 0 if the result is already
// known, and larger than every real estimate if there is no estimate.
func (s summaryRow) Wait() int {
	const unknown = 1 << 20 // sorts after every real estimate
	switch {
	case s.Gist == nil:
	case s.Gist.Outcome != content.OutcomeOpen && s.Gist.Outcome != content.OutcomeUntrusted:
		return 0
	case s.Gist.Days > 0:
		return s.Gist.Days
	}
	return unknown
}

// summaryList is a list of experiments whose summaries are refreshed incrementally while the page is open.
type summaryList struct {
	Rows  []summaryRow
	Stale int    // the number of summaries that still need a refresh
	After string // a cursor: the key of the last experiment whose refresh was attempted
}

// summaryBudget returns how long the page may spend on refreshing stale summaries. The budget is 0 for a download, or if the
// browser script can request the refresh afterwards, unless the URL has WaitParam.
func summaryBudget(v *web.Visit) time.Duration {
	switch q := v.Request.URL.Query(); {
	case q.Has(web.WaitParam):
		return maxSummaryBudget
	case q.Has(tables.DownloadParam), v.TimeBudget() == web.BudgetWithScript:
		return 0
	}
	return web.BudgetWithoutScript
}

// summaryTimeout is how long a page waits for one summary.
const summaryTimeout = 5 * time.Second

// maxSummaryBudget is the longest time during which a page starts to compute summaries. It leaves enough of ReportTimeout to
// finish the last summary and to send the response.
const maxSummaryBudget = web.ReportTimeout - 2*summaryTimeout

// summarizeExperiments returns the experiments with their summaries, ordered by key. It refreshes stale summaries until budget is spent.
func summarizeExperiments(v *web.Visit, experiments []client.Experiment, budget time.Duration) (out summaryList, err error) {
	summaries, err := savedSummaries(v)
	if err != nil {
		return out, err
	}
	flags, err := fetchFlagsByExperiment(v, experiments)
	if err != nil {
		return out, err
	}
	budgetCtx, cancel := context.WithTimeout(v.Ctx, budget)
	defer cancel()
	out.After = v.Request.URL.Query().Get("after")
	for _, e := range experiments {
		e.SwitchedOff = e.SwitchedOff || flags[e.Key].switchedOff
		out.Rows = append(out.Rows, summaryRow{e, summaries[e.Key]})
	}
	slices.SortFunc(out.Rows, func(a, b summaryRow) int { return strings.Compare(a.Key, b.Key) })
	for i, row := range out.Rows {
		switch stale := row.Run != nil && row.Key > out.After &&
			(row.Gist == nil || row.Gist.Stale(row.Version, row.Run.StoppedAt, v.Server.Now()) || row.Gist.SummarizedAt().Before(flags[row.Key].changedAt)); {
		case stale && budgetCtx.Err() != nil:
			out.Stale++
		case stale:
			out.After, out.Rows[i].Gist = row.Key, cmp.Or(refreshSummary(v, row.Key), row.Gist)
		}
	}
	return out, nil
}

// flagState summarizes the flags on which an experiment runs.
type flagState struct {
	switchedOff bool      // the kill switch of a flag is active, which also switches the experiment off
	changedAt   time.Time // the latest change of any of the flags
}

// fetchFlagsByExperiment returns the state of each experiment's flags, by the key of the experiment.
func fetchFlagsByExperiment(v *web.Visit, experiments []client.Experiment) (map[string]flagState, error) {
	states := map[string]flagState{}
	if !slices.ContainsFunc(experiments, func(e client.Experiment) bool {
		return slices.ContainsFunc(e.Treatments, func(t experiment.Treatment) bool { return len(t.Values) > 0 })
	}) {
		return states, nil
	}
	list, err := v.API.Flags().List(v.Ctx, experiment.DefaultStaleDays)
	for _, f := range list.Flags {
		for _, key := range f.Experiments {
			s := states[key]
			states[key] = flagState{s.switchedOff || f.SwitchedOff, slices.MaxFunc([]time.Time{s.changedAt, f.UpdatedAt}, time.Time.Compare)}
		}
	}
	return states, err
}

func savedSummaries(v *web.Visit) (map[string]*content.Gist, error) {
	summaries, err := v.API.Reports().Gists(v.Ctx)
	out := make(map[string]*content.Gist, len(summaries))
	for i, g := range summaries {
		out[g.Experiment] = &summaries[i]
	}
	return out, err
}

// refreshSummary computes an experiment's summary, and returns nil on failure. The page then shows the saved summary
// with its age, and the experiment's own page explains the failure.
func refreshSummary(v *web.Visit, key string) *content.Gist {
	ctx, cancel := context.WithTimeout(v.Ctx, summaryTimeout)
	defer cancel()
	g, err := v.API.Reports().Gist(ctx, key)
	if err != nil {
		return nil
	}
	return &g
}

// HarmedGuardrails returns the guardrail metrics that a treatment made worse. It reads them from the problems in the
// report summary g, which have the form "harms METRIC".
func HarmedGuardrails(g *content.Gist) (metrics []string) {
	if g == nil {
		return nil
	}
	for _, problem := range g.Troubles {
		if metric, harmed := strings.CutPrefix(problem, "harms "); harmed {
			metrics = append(metrics, metric)
		}
	}
	return metrics
}
