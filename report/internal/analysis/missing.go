package analysis

import (
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
)

// GoalsLackEvents reports whether a goal of e lacks events. An interim analysis must then not be stored, because it would outlast a restore.
func GoalsLackEvents(e experiment.Experiment, missing *content.MissingEvents) bool {
	return slices.ContainsFunc(GoalsOf(e), func(m experiment.Metric) bool { return missing.Affects(m.Key) })
}

// withholdVerdicts removes every verdict on the metrics that lack events. The metrics keep their values and intervals.
func withholdVerdicts(r *content.Report) {
	lists := [][]content.Metric{r.Metrics}
	for _, s := range r.Segments {
		lists = append(lists, s.Metrics)
	}
	for _, d := range r.Days {
		lists = append(lists, d.Metrics)
	}
	for _, a := range r.Analyses {
		lists = append(lists, a.Metrics)
	}
	if r.AgainstBaseline != nil {
		lists = append(lists, r.AgainstBaseline.Metrics)
	}
	for _, metrics := range lists {
		for i := range metrics {
			if r.Missing.Affects(metrics[i].Metric) {
				withholdVerdict(r, &metrics[i])
			}
		}
	}
	r.Differing = slices.DeleteFunc(r.Differing, func(d content.Differing) bool { return r.Missing.Affects(d.Metric) })
}

func withholdVerdict(r *content.Report, m *content.Metric) {
	m.Factors, m.FactorsUntestable, m.HeadToHead = nil, "", nil
	if !r.Missing.OnlyBaseline { // The missing events might match the filter.
		m.UnmatchedFilter = ""
	}
	for _, in := range m.Currencies() {
		for _, c := range in.Comparisons() {
			c.Decisive, c.Likely, c.Earlier = stats.Number{}, stats.Number{}, nil
		}
	}
	if m.Problem != "" && !r.Missing.OnlyBaseline { // The problem might claim that the event type was never received.
		m.Problem = r.Missing.Describe()
	}
	if m.Answer != "" {
		m.Answer = r.Verdict(*m)
	}
}
