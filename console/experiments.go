package console

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// listPageSize is the number of rows on one page of the experiment list.
const listPageSize = 50

// experimentList is the page that lists and searches experiments.
type experimentList struct {
	Unseen int    // the number of rows after the first page, which are not rendered
	Query  string // the search text
	State  string // the state filter; empty means all except archived
	Tabs   []tab
	Rows   []experimentRow
	Any    bool // at least one experiment exists, regardless of filters
	File   bool // the list is downloaded, with one fact per column
}

// tab is a state filter with its number of matches.
type tab struct {
	Name, State string
	Count       int
	Current     bool
}

// experimentRow is one row of the experiment list.
type experimentRow struct {
	client.Experiment

	Units string        // the plural of the unit type
	Share string        // the share of all units that the experiment enrolls
	Gist  *content.Gist // the saved summary, shown until the browser script has loaded the results
}

// Load reports whether the browser script should load the experiment's results.
func (l experimentRow) Load() bool { return l.Run != nil && l.State != experiment.StateArchived }

func (c *console) experiments(v *visit) error {
	ctx, cancel := v.pageContext()
	defer cancel()
	experiments, err := v.api.Experiments(ctx, "")
	if err != nil {
		return err
	}
	layers, err := v.api.Layers(ctx)
	if err != nil {
		return err
	}
	domains, err := v.api.Targets().Domains(ctx)
	if err != nil {
		return err
	}
	page := experimentList{Query: strings.TrimSpace(v.r.FormValue("q")), State: v.r.FormValue("state"), Any: len(experiments) > 0}
	experiments = slices.DeleteFunc(experiments, func(e client.Experiment) bool { return !matchesQuery(e, page.Query) })
	page.Tabs = stateTabs(experiments, page.State)
	experiments = slices.DeleteFunc(experiments, func(e client.Experiment) bool { return !inTab(e, page.State) })
	var summaries map[string]*content.Gist
	if page.File = v.r.URL.Query().Has(downloadParam); page.File {
		summaries, err = v.currentSummaries(experiments)
	} else {
		summaries, err = v.savedSummaries()
	}
	if err != nil {
		return err
	}
	for _, e := range experiments {
		traffic := trafficOf(catalog{layers: layers}.layer(e.Layer), domains)
		page.Rows = append(page.Rows, experimentRow{e, words.Plural(unitType(layers, e.Layer)), traffic.At(e.Definition, lastEnrolling(e, v.c.Now())), summaries[e.Key]})
	}
	slices.SortFunc(page.Rows, func(a, b experimentRow) int {
		return cmp.Or(cmp.Compare(stateRank(a.State), stateRank(b.State)), b.UpdatedAt.Compare(a.UpdatedAt), strings.Compare(a.Key, b.Key))
	})
	if q := v.r.URL.Query(); !q.Has(sortParam) && !q.Has(rowsParam) && !page.File && len(page.Rows) > listPageSize {
		page.Rows, page.Unseen = page.Rows[:listPageSize], len(page.Rows)-listPageSize
	}
	return v.show(http.StatusOK, "experiments", "Experiments", page)
}

// matchesQuery reports whether every word of query occurs in the searchable fields of e.
func matchesQuery(e client.Experiment, query string) bool {
	parts := []string{e.Key, e.Name, e.Description, e.Owner, e.Layer, string(e.State)}
	for _, t := range e.Treatments {
		parts = append(parts, t.Key, t.Name)
	}
	text := strings.ToLower(strings.Join(parts, "\n"))
	for word := range strings.FieldsSeq(strings.ToLower(query)) {
		if !strings.Contains(text, word) {
			return false
		}
	}
	return true
}

// inTab reports whether e matches a state filter: the name of a state, "all", or "" for all states except archived.
func inTab(e client.Experiment, state string) bool {
	return string(e.State) == state || state == "all" || state == "" && e.State != experiment.StateArchived
}

func stateTabs(experiments []client.Experiment, current string) []tab {
	out := []tab{{Name: "All"}}
	if current == "all" || slices.ContainsFunc(experiments, func(e client.Experiment) bool { return e.State == experiment.StateArchived }) {
		out = []tab{{Name: "All", State: "all"}, {Name: "Not archived"}}
	}
	for _, s := range statesInOrder() {
		name := string(s)
		out = append(out, tab{Name: strings.ToUpper(name[:1]) + name[1:], State: name})
	}
	for i := range out {
		out[i].Current = out[i].State == current
		for _, e := range experiments {
			if inTab(e, out[i].State) {
				out[i].Count++
			}
		}
	}
	return slices.DeleteFunc(out, func(t tab) bool { return t.Count == 0 && t.State != "" && !t.Current })
}

// statesInOrder returns all states in display order, most relevant first.
func statesInOrder() []experiment.State {
	return []experiment.State{experiment.StateRunning, experiment.StatePaused, experiment.StateDraft, experiment.StateStopped, experiment.StateArchived}
}

func stateRank(s experiment.State) int { return slices.Index(statesInOrder(), s) }

func unitType(layers []client.Layer, key string) string {
	i := slices.IndexFunc(layers, func(l client.Layer) bool { return l.Key == key })
	if i < 0 {
		return "unit"
	}
	return layers[i].UnitType
}

// summaryPart is the summary of a report in the experiment list.
type summaryPart struct {
	Report  *content.Report
	Gist    *content.Gist // the one-line summary of Report
	Problem string        // why there is no report
	Units   int64         // the number of exposed units
	Today   int64         // the number of units that were active today
}

// serveSummary serves one experiment's summary as a fragment, so that the list need not wait for reports.
func (c *console) serveSummary(v *visit) error {
	e, err := v.api.Experiment(v.ctx, v.r.PathValue("key"))
	if err != nil {
		return err
	}
	found, err := v.fetchReport(e.Key, content.Settings{})
	if err != nil {
		return err
	}
	part := summaryPart{Report: found.report, Problem: found.Problem}
	if found.Late {
		part.Problem = "The results are being computed."
	}
	if r := found.report; r != nil {
		content.NamesOf(e.Definition).Put(r) // replace keys with display names
		part.Gist = new(r.Gist())
		if part.Units = r.Exposed(); !found.preview.Large && e.State.Live() { // today's count reads raw events, which is slow for a large run
			part.Today = v.activeToday(e.Key)
		}
	}
	return v.fragment("summary", part)
}

// activeToday returns the number of an experiment's units that had an event today in the viewer's time zone, or 0 if
// the request fails.
func (v *visit) activeToday(key string) int64 {
	day := v.c.Now().In(v.zone).Format(time.DateOnly)
	s, err := v.api.Reports().Series(v.ctx, content.SeriesQuery{From: day, TimeZone: v.zone.String(), Experiment: key})
	n := int64(0)
	for _, p := range s.Points {
		if err == nil && p.Date == day {
			n += p.Units
		}
	}
	return n
}

// requestedRun returns the run number in the request, or 0 for the latest run.
func (v *visit) requestedRun() int {
	no, _ := strconv.Atoi(v.r.FormValue("run")) // an invalid number selects the latest run
	return max(no, 0)
}
