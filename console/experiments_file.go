package console

import (
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/report/content"
)

// currentSummaries returns up-to-date one-line report summaries (content.Gist) by experiment key, for a download of the
// experiment list. A browser loads the summaries by script after the page is shown, but a download has to wait for them.
// If the time runs out, the remaining experiments get their previously saved summaries.
func (v *visit) currentSummaries(experiments []client.Experiment) (map[string]*content.Gist, error) {
	wanted := map[string]bool{}
	for _, e := range experiments {
		wanted[e.Key] = true
	}
	list, err := v.loadSummariesWithin(maxSummaryBudget, func(e client.Experiment) bool { return wanted[e.Key] })
	summaries := map[string]*content.Gist{}
	for _, row := range list.Rows {
		summaries[row.Key] = row.Gist
	}
	return summaries, err
}

// harmedGuardrails returns the guardrail metrics that a treatment made worse. It reads them from the problems in the
// report summary g, which have the form "harms METRIC".
func harmedGuardrails(g *content.Gist) (metrics []string) {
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
