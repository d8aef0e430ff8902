package console

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// summaryRow is an experiment with the summary of its report. Gist is nil if no summary has been computed.
type summaryRow struct {
	client.Experiment

	Gist *content.Gist
}

// Verdict returns the label for the experiment's outcome.
func (s summaryRow) Verdict() label {
	switch {
	case s.Gist == nil:
		return label{"none", "…", "not computed yet"}
	case s.Gist.Outcome == content.OutcomeUntrusted:
		return label{"bad", "⚠", "unreliable"}
	case s.AA:
		return label{"none", "=", "A/A test"}
	case s.Gist.Outcome == content.OutcomeWon:
		return label{"better", "▲", "better"}
	case s.Gist.Outcome == content.OutcomeLost:
		return label{"worse", "▼", "worse"}
	case s.Gist.Outcome == content.OutcomeEven:
		return label{"same", "=", "no difference"}
	case s.Run.StoppedAt != nil:
		return label{"none", "…", "not enough data"}
	}
	return label{"none", "…", "no conclusion yet"}
}

// Change returns the lift of the best treatment, or else of the most significant treatment.
func (s summaryRow) Change() string {
	if s.Gist == nil {
		return ""
	}
	return typeset(s.Gist.Change)
}

// Shows reports whether the lift that Change returns is statistically significant.
func (s summaryRow) Shows() bool {
	return !s.AA && (s.Gist.Outcome == content.OutcomeWon || s.Gist.Outcome == content.OutcomeLost)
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

// loadSummaries returns the experiments that have a run and match filter, with their summaries. It refreshes as many stale
// summaries as the time budget allows. It refreshes none for a download, or if the browser script can request the refresh
// afterwards, unless the URL has waitParam.
func (v *visit) loadSummaries(filter func(client.Experiment) bool) (summaryList, error) {
	switch q := v.r.URL.Query(); {
	case q.Has(waitParam):
		return v.loadSummariesWithin(maxSummaryBudget, filter)
	case q.Has(downloadParam), v.timeBudget() == budgetWithScript:
		return v.loadSummariesWithin(0, filter)
	}
	return v.loadSummariesWithin(budgetWithoutScript, filter)
}

// maxSummaryBudget is the longest time during which a page starts to compute summaries. It leaves enough of reportTimeout to
// finish the last summary and to send the response.
const maxSummaryBudget = reportTimeout - 2*aggregationTriggerTime

// loadSummariesWithin is like loadSummaries, but starts no new report after the given budget is spent.
func (v *visit) loadSummariesWithin(budget time.Duration, filter func(client.Experiment) bool) (out summaryList, err error) {
	experiments, err := v.api.Experiments(v.ctx, "")
	if err != nil {
		return out, err
	}
	summaries, err := v.savedSummaries()
	if err != nil {
		return out, err
	}
	budgetCtx, cancel := context.WithTimeout(v.ctx, budget)
	defer cancel()
	out.After = v.r.URL.Query().Get("after")
	slices.SortFunc(experiments, func(a, b client.Experiment) int { return strings.Compare(a.Key, b.Key) })
	for _, e := range experiments {
		if e.Run == nil || !filter(e) {
			continue
		}
		row := summaryRow{e, summaries[e.Key]}
		switch stale := e.Key > out.After && (row.Gist == nil || row.Gist.Stale(e.Version, e.Run.StoppedAt, v.c.Now())); {
		case stale && budgetCtx.Err() != nil:
			out.Stale++
		case stale:
			out.After, row.Gist = e.Key, cmp.Or(v.refreshSummary(e.Key), row.Gist)
		}
		out.Rows = append(out.Rows, row)
	}
	return out, nil
}

func (v *visit) savedSummaries() (map[string]*content.Gist, error) {
	summaries, err := v.api.Reports().Gists(v.ctx)
	out := make(map[string]*content.Gist, len(summaries))
	for i, g := range summaries {
		out[g.Experiment] = &summaries[i]
	}
	return out, err
}

// refreshSummary computes an experiment's summary, and returns nil on failure. The page then shows the saved summary
// with its age, and the experiment's own page explains the failure.
func (v *visit) refreshSummary(key string) *content.Gist {
	ctx, cancel := context.WithTimeout(v.ctx, aggregationTriggerTime)
	defer cancel()
	g, err := v.api.Reports().Gist(ctx, key)
	if err != nil {
		return nil
	}
	return &g
}

// overviewPage lists all running and paused experiments.
type overviewPage struct {
	summaryList

	Troubled, Answered int               // the numbers of experiments that have problems, and that have a conclusion
	Common             []overlap         // what the experiments share
	Titles             map[string]string // by experiment key
}

// overlap is something that several experiments share, such as a layer, a parameter or a goal.
type overlap struct {
	What  label    // the shared object
	Keys  []string // the keys of the experiments that share it
	More  int      // the number of experiments that Keys omits
	Means string   // the consequence of the overlap
}

func serveOverview(v *visit) (err error) {
	var page overviewPage
	if page.summaryList, err = v.loadSummaries(func(e client.Experiment) bool { return e.State.Live() }); err != nil {
		return err
	}
	layers, err := v.api.Layers(v.ctx)
	if err != nil {
		return err
	}
	problemRank := func(s summaryRow) int {
		if s.Gist != nil && len(s.Gist.Troubles) > 0 {
			return 1
		}
		return 0
	}
	page.Titles = map[string]string{}
	for _, row := range page.Rows {
		page.Titles[row.Key] = row.Title()
		if page.Troubled += problemRank(row); row.Wait() == 0 {
			page.Answered++
		}
	}
	page.Common = findOverlaps(page.Rows, layers)
	slices.SortStableFunc(page.Rows, func(a, b summaryRow) int { return cmp.Or(problemRank(b)-problemRank(a), a.Wait()-b.Wait()) })
	return v.showOrPart("overview", "Running experiments", page)
}

// findOverlaps returns the overlaps between the experiments, with the harmful overlaps first.
func findOverlaps(rows []summaryRow, layers []client.Layer) (out []overlap) {
	values, inLayer, goals, pairs := map[string][]string{}, map[string][]string{}, map[string][]string{}, map[string][]string{}
	layerOf := map[string]string{}
	var overlaps []overlap
	for _, s := range rows {
		layerOf[s.Key], inLayer[s.Layer] = s.Layer, append(inLayer[s.Layer], s.Key)
	}
	for _, s := range rows {
		indexParameters(values, unitType(layers, s.Layer), s)
		if i := slices.IndexFunc(s.Metrics, experiment.Metric.IsGoal); i >= 0 {
			goals[s.Metrics[i].Title()] = append(goals[s.Metrics[i].Title()], s.Key)
		}
		if s.Gist == nil {
			continue
		}
		for _, other := range s.Gist.Disturbed { // the experiments that have an interaction effect with s
			pair := []string{min(s.Key, other), max(s.Key, other)}
			pairs[strings.Join(pair, " ")] = pair
		}
		if others := slices.DeleteFunc(slices.Clone(s.Gist.Overlaps), func(key string) bool { return layerOf[key] == "" }); len(others) > 0 {
			overlaps = append(overlaps, newOverlap(label{"none", "∩", "Units of " + s.Title()}, others, "Some of its units are also in these experiments."))
		}
	}
	group := func(by map[string][]string, describe func(name string, keys []string) (label, string)) {
		for _, name := range slices.Sorted(maps.Keys(by)) {
			if shared, consequence := describe(name, by[name]); len(by[name]) > 1 && consequence != "" {
				out = append(out, newOverlap(shared, by[name], consequence))
			}
		}
	}
	group(pairs, func(string, []string) (label, string) {
		return label{"bad", "⚠", "Interaction effect"},
			"The effect of one experiment depends on the treatment in the other. Run them in one layer, or as factors of one experiment."
	})
	group(values, func(parameter string, keys []string) (label, string) {
		if !slices.ContainsFunc(keys, func(key string) bool { return layerOf[key] != layerOf[keys[0]] }) {
			return label{}, ""
		}
		unit, name, _ := strings.Cut(parameter, " ")
		return label{"warning", "!", "Parameter " + name},
			sentenceCase(words.Plural(unit)) + " who are in several of these experiments get the value from only one, and are not counted in the others."
	})
	group(inLayer, func(name string, _ []string) (label, string) {
		return label{"none", "▤", "Layer " + name}, "These experiments share the layer's traffic and are mutually exclusive."
	})
	group(goals, func(name string, _ []string) (label, string) {
		return label{"none", "◎", "Goal " + name}, "This metric decides all of these experiments."
	})
	return append(out, overlaps...)
}

func newOverlap(shared label, keys []string, consequence string) overlap {
	const maxKeys = 8 // limits the length of a table cell
	return overlap{shared, keys[:min(maxKeys, len(keys))], max(0, len(keys)-maxKeys), consequence}
}

// lessonsPage summarizes the outcomes of the experiments that stopped within the last year.
type lessonsPage struct {
	summaryList

	Counts   []lessonCount
	Known    int // the number of experiments that have a summary
	Answered int // the number of experiments with a significant result
	Won      int // the number of experiments in which a treatment beat the control
	Harmful  int // the number of winners that harmed a guardrail
	Shipped  int // the number of experiments that shipped a treatment
	Holdouts []holdoutLink
}

// lessonCount is the number of experiments with one outcome.
type lessonCount struct {
	Verdict label
	N       int
	Share   string
	Bar     float64 // the width of the share's bar
}

// holdoutLink links to the holdout report of the domain Key. Share is the size of the holdout. From is the report's first day,
// a year ago, or empty if the domain has changed since then.
type holdoutLink struct{ Key, Share, From string }

func serveLessons(v *visit) (err error) {
	var page lessonsPage
	since := v.c.Now().AddDate(-1, 0, 0)
	page.summaryList, err = v.loadSummaries(func(e client.Experiment) bool { return !e.AA && e.Run.StoppedAt != nil && e.Run.StoppedAt.After(since) })
	if err != nil {
		return err
	}
	slices.SortStableFunc(page.Rows, func(a, b summaryRow) int { return b.Run.StoppedAt.Compare(*a.Run.StoppedAt) })
	page.countOutcomes()
	domains, err := v.api.Targets().Domains(v.ctx)
	if err != nil {
		return err
	}
	for _, d := range domains {
		link := holdoutLink{Key: d.Key, Share: percent(float64(d.Holdout) / experiment.SlotCount)}
		if d.UpdatedAt.Before(since) {
			link.From = since.In(v.zone).AddDate(0, 0, 1).Format(time.DateOnly)
		}
		if d.Holdout > 0 {
			page.Holdouts = append(page.Holdouts, link)
		}
	}
	return v.showOrPart("lessons", "Last year's experiments", page)
}

func (p *lessonsPage) countOutcomes() {
	counts := make(map[content.Outcome]int)
	for _, row := range p.Rows {
		if row.Gist != nil {
			counts[row.Gist.Outcome]++
			p.Known++
			if row.Gist.Outcome == content.OutcomeWon && len(harmedGuardrails(row.Gist)) > 0 {
				p.Harmful++
			}
		}
		if row.Outcome.Ship != "" {
			p.Shipped++
		}
	}
	p.Won, p.Answered = counts[content.OutcomeWon], counts[content.OutcomeWon]+counts[content.OutcomeLost]
	for _, outcome := range []content.Outcome{content.OutcomeWon, content.OutcomeLost, content.OutcomeEven, content.OutcomeOpen, content.OutcomeUntrusted} {
		share := float64(counts[outcome]) / float64(max(1, p.Known))
		ended := summaryRow{client.Experiment{Run: &client.Run{StoppedAt: &time.Time{}}}, &content.Gist{Outcome: outcome}}
		p.Counts = append(p.Counts, lessonCount{ended.Verdict(), counts[outcome], percent(share), roundPixel(stepWidth * share)})
	}
}

// indexParameters adds the experiment's key to values for each parameter that it sets. The map's keys are "UNIT_TYPE
// PARAMETER".
func indexParameters(values map[string][]string, unit string, s summaryRow) {
	for _, t := range s.Treatments {
		for name := range t.Values {
			if parameter := unit + " " + name; !slices.Contains(values[parameter], s.Key) {
				values[parameter] = append(values[parameter], s.Key)
			}
		}
	}
}
