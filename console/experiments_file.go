package console

import (
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/report/content"
)

// currentSummaries returns up-to-date report summaries of the given experiments, for a download. A browser loads the
// list's results by script, but a file has to wait for them. A summary that takes too long keeps its saved value.
func (v *visit) currentSummaries(experiments []client.Experiment) (map[string]*content.Gist, error) {
	wanted := map[string]bool{}
	for _, e := range experiments {
		wanted[e.Key] = true
	}
	all, err := v.loadSummariesWithin(maxSummaryBudget, func(e client.Experiment) bool { return wanted[e.Key] })
	gists := map[string]*content.Gist{}
	for _, row := range all.Rows {
		gists[row.Key] = row.Gist
	}
	return gists, err
}

// harmedGuardrails returns the guardrail metrics that a treatment made worse.
func harmedGuardrails(g *content.Gist) (metrics []string) {
	if g == nil {
		return nil
	}
	for _, trouble := range g.Troubles {
		if metric, harmed := strings.CutPrefix(trouble, "harms "); harmed {
			metrics = append(metrics, metric)
		}
	}
	return metrics
}
