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

// summed is an experiment with the gist of its report, if one was made.
type summed struct {
	client.Experiment

	Gist *content.Gist
}

// Verdict is what it has come to.
func (s summed) Verdict() label {
	switch {
	case s.Gist == nil:
		return label{"none", "…", "not worked out yet"}
	case s.Gist.Outcome == content.OutcomeUntrusted:
		return label{"bad", "⚠", "cannot be trusted"}
	case s.AA:
		return label{"none", "=", "A/A test"}
	case s.Gist.Outcome == content.OutcomeWon:
		return label{"better", "▲", "better"}
	case s.Gist.Outcome == content.OutcomeLost:
		return label{"worse", "▼", "worse"}
	case s.Gist.Outcome == content.OutcomeEven:
		return label{"same", "=", "no difference"}
	case s.Run.StoppedAt != nil:
		return label{"none", "…", "too little for an answer"}
	}
	return label{"none", "…", "no answer yet"}
}

// Change is that of the treatment that matters most.
func (s summed) Change() string {
	if s.Gist == nil {
		return ""
	}
	return typeset(s.Gist.Change)
}

// Shows reports whether that change is more than chance explains.
func (s summed) Shows() bool {
	return !s.AA && (s.Gist.Outcome == content.OutcomeWon || s.Gist.Outcome == content.OutcomeLost)
}

// Wait orders experiments by how soon they have an answer.
func (s summed) Wait() int {
	const unknown = 1 << 20
	switch {
	case s.Gist == nil:
	case s.Gist.Outcome != content.OutcomeOpen && s.Gist.Outcome != content.OutcomeUntrusted:
		return 0
	case s.Gist.Days > 0:
		return s.Gist.Days
	}
	return unknown
}

// many is some experiments whose gists are brought up to date while people look at them.
type many struct {
	Rows  []summed
	Stale int    // how many are still to come
	After string // key of the last one that was tried
}

// sumUp returns the experiments that a page is about. It makes no report while somebody waits for
// the page and the script can ask for that afterwards, and else as many as there is time for.
func (v *visit) sumUp(about func(client.Experiment) bool) (out many, err error) {
	all, err := v.api.Experiments(v.ctx, "")
	if err != nil {
		return out, err
	}
	gists, err := v.gists()
	if err != nil {
		return out, err
	}
	budget, q := quickly, v.r.URL.Query()
	switch {
	case q.Has(waitParam):
		budget = reportTime - 2*asking
	case q.Has(downloadParam), v.patience() == atOnce:
		budget = 0
	}
	going, cancel := context.WithTimeout(v.ctx, budget)
	defer cancel()
	out.After = q.Get("after")
	slices.SortFunc(all, func(a, b client.Experiment) int { return strings.Compare(a.Key, b.Key) })
	for _, e := range all {
		if e.Run == nil || !about(e) {
			continue
		}
		row := summed{e, gists[e.Key]}
		switch stale := e.Key > out.After && (row.Gist == nil || row.Gist.Stale(e.Version, e.Run.StoppedAt, v.c.Now())); {
		case stale && going.Err() != nil:
			out.Stale++
		case stale:
			out.After, row.Gist = e.Key, cmp.Or(v.gist(e.Key), row.Gist)
		}
		out.Rows = append(out.Rows, row)
	}
	return out, nil
}

func (v *visit) gists() (map[string]*content.Gist, error) {
	all, err := client.Gists(v.ctx, v.api)
	out := make(map[string]*content.Gist, len(all))
	for i, g := range all {
		out[g.Experiment] = &all[i]
	}
	return out, err
}

// gist returns nil if there is none now. The page then shows the last one with its age, and the
// experiment's own says why.
func (v *visit) gist(key string) *content.Gist {
	ctx, cancel := context.WithTimeout(v.ctx, asking)
	defer cancel()
	g, err := client.Gist(ctx, v.api, key)
	if err != nil {
		return nil
	}
	return &g
}

// overviewPage is all experiments that go on.
type overviewPage struct {
	many

	Troubled, Answered int
	Common             []common
	Titles             map[string]string // by key
}

// common is something that experiments have in common.
type common struct {
	What  label
	Keys  []string
	More  int // that are not named
	Means string
}

func overview(v *visit) (err error) {
	var page overviewPage
	if page.many, err = v.sumUp(func(e client.Experiment) bool { return e.State.Live() }); err != nil {
		return err
	}
	layers, err := v.api.Layers(v.ctx)
	if err != nil {
		return err
	}
	troubled := func(s summed) int {
		if s.Gist != nil && len(s.Gist.Troubles) > 0 {
			return 1
		}
		return 0
	}
	page.Titles = map[string]string{}
	for _, row := range page.Rows {
		page.Titles[row.Key] = row.Title()
		if page.Troubled += troubled(row); row.Wait() == 0 {
			page.Answered++
		}
	}
	page.Common = inCommon(page.Rows, layers)
	slices.SortStableFunc(page.Rows, func(a, b summed) int { return cmp.Or(troubled(b)-troubled(a), a.Wait()-b.Wait()) })
	return v.showOrPart("overview", "Running experiments", page)
}

// inCommon returns first what does harm.
func inCommon(rows []summed, layers []client.Layer) (out []common) {
	values, inLayer, goals, pairs := map[string][]string{}, map[string][]string{}, map[string][]string{}, map[string][]string{}
	layerOf := map[string]string{}
	var overlaps []common
	for _, s := range rows {
		layerOf[s.Key], inLayer[s.Layer] = s.Layer, append(inLayer[s.Layer], s.Key)
	}
	for _, s := range rows {
		noteValues(values, unitType(layers, s.Layer), s)
		if i := slices.IndexFunc(s.Metrics, experiment.Metric.IsGoal); i >= 0 {
			goals[s.Metrics[i].Title()] = append(goals[s.Metrics[i].Title()], s.Key)
		}
		if s.Gist == nil {
			continue
		}
		for _, other := range s.Gist.Disturbed {
			pair := []string{min(s.Key, other), max(s.Key, other)}
			pairs[strings.Join(pair, " ")] = pair
		}
		if others := slices.DeleteFunc(slices.Clone(s.Gist.Overlaps), func(key string) bool { return layerOf[key] == "" }); len(others) > 0 {
			overlaps = append(overlaps, newCommon(label{"none", "∩", "People with " + s.Title()}, others, "Some who are in it are in these, too."))
		}
	}
	group := func(by map[string][]string, tell func(name string, keys []string) (label, string)) {
		for _, name := range slices.Sorted(maps.Keys(by)) {
			if what, means := tell(name, by[name]); len(by[name]) > 1 && means != "" {
				out = append(out, newCommon(what, by[name], means))
			}
		}
	}
	group(pairs, func(string, []string) (label, string) {
		return label{"bad", "⚠", "An effect"}, "What one does depends on what people get in the other. Run them in one layer, or as factors of one experiment."
	})
	group(values, func(of string, keys []string) (label, string) {
		if !slices.ContainsFunc(keys, func(key string) bool { return layerOf[key] != layerOf[keys[0]] }) {
			return label{}, ""
		}
		unit, name, _ := strings.Cut(of, " ")
		return label{"warning", "!", "The value " + name}, sentenceCase(words.Plural(unit)) + " who are in several get that of one, and do not count for the others."
	})
	group(inLayer, func(name string, _ []string) (label, string) {
		return label{"none", "▤", "The layer " + name}, "They share its traffic: nobody is in two of them."
	})
	group(goals, func(name string, _ []string) (label, string) {
		return label{"none", "◎", "The goal " + name}, "It decides them all."
	})
	return append(out, overlaps...)
}

func newCommon(what label, keys []string, means string) common {
	const named = 8
	return common{what, keys[:min(named, len(keys))], max(0, len(keys)-named), means}
}

// lessonsPage is what the experiments of the last year have taught.
type lessonsPage struct {
	many

	Counts   []lessonCount
	Known    int // of which there is a gist
	Answered int
	Won      int
	Shipped  int
	Holdouts []holdoutLink
}

// lessonCount is how many experiments have come to the same.
type lessonCount struct {
	Verdict label
	N       int
	Share   string
	Bar     float64
}

// holdoutLink leads to what a domain's experiments brought in the last year.
type holdoutLink struct{ Key, Share, From string }

func lessons(v *visit) (err error) {
	var page lessonsPage
	since := v.c.Now().AddDate(-1, 0, 0)
	page.many, err = v.sumUp(func(e client.Experiment) bool { return !e.AA && e.Run.StoppedAt != nil && e.Run.StoppedAt.After(since) })
	if err != nil {
		return err
	}
	slices.SortStableFunc(page.Rows, func(a, b summed) int { return b.Run.StoppedAt.Compare(*a.Run.StoppedAt) })
	page.count()
	domains, err := client.NewTargets(v.api).Domains(v.ctx)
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
	return v.showOrPart("lessons", "What last year taught", page)
}

func (p *lessonsPage) count() {
	counts := make(map[content.Outcome]int)
	for _, row := range p.Rows {
		if row.Gist != nil {
			counts[row.Gist.Outcome]++
			p.Known++
		}
		if row.Outcome.Ship != "" {
			p.Shipped++
		}
	}
	p.Won, p.Answered = counts[content.OutcomeWon], counts[content.OutcomeWon]+counts[content.OutcomeLost]
	for _, outcome := range []content.Outcome{content.OutcomeWon, content.OutcomeLost, content.OutcomeEven, content.OutcomeOpen, content.OutcomeUntrusted} {
		share := float64(counts[outcome]) / float64(max(1, p.Known))
		ended := summed{client.Experiment{Run: &client.Run{StoppedAt: &time.Time{}}}, &content.Gist{Outcome: outcome}}
		p.Counts = append(p.Counts, lessonCount{ended.Verdict(), counts[outcome], percent(share), pixel(stepWidth * share)})
	}
}

// noteValues adds an experiment to those that set each of its values, for its type of unit.
func noteValues(values map[string][]string, unit string, s summed) {
	for _, t := range s.Treatments {
		for name := range t.Values {
			if of := unit + " " + name; !slices.Contains(values[of], s.Key) {
				values[of] = append(values[of], s.Key)
			}
		}
	}
}
