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

// listedAtOnce is how many rows the list shows.
const listedAtOnce = 50

type experimentList struct {
	Unseen int // rows beyond the first ones, which need only be counted
	Query  string
	State  string // "" is all but archived ones
	Tabs   []tab
	Rows   []listed
	Any    bool // there are some, whatever is looked for
}

// tab is a filter with how many it leaves.
type tab struct {
	Name, State string
	Count       int
	Current     bool
}

// listed is an experiment with what the list says of its layer.
type listed struct {
	client.Experiment

	Units string        // what they are called
	Share string        // of the layer's units
	Gist  *content.Gist // until the script has loaded the result
}

// Load reports whether there is a result to be loaded.
func (l listed) Load() bool { return l.Run != nil && l.State != experiment.StateArchived }

func (c *console) experiments(v *visit) error {
	ctx, cancel := v.soon()
	defer cancel()
	all, err := v.api.Experiments(ctx, "")
	if err != nil {
		return err
	}
	layers, err := v.api.Layers(ctx)
	if err != nil {
		return err
	}
	gists, err := v.gists()
	if err != nil {
		return err
	}
	page := experimentList{Query: strings.TrimSpace(v.r.FormValue("q")), State: v.r.FormValue("state"), Any: len(all) > 0}
	all = slices.DeleteFunc(all, func(e client.Experiment) bool { return !matches(e, page.Query) })
	page.Tabs = tabs(all, page.State)
	for _, e := range all {
		if inTab(e, page.State) {
			page.Rows = append(page.Rows, listed{e, words.Plural(unitType(layers, e.Layer)), percent(share(e.Slots)), gists[e.Key]})
		}
	}
	slices.SortFunc(page.Rows, func(a, b listed) int {
		return cmp.Or(cmp.Compare(rank(a.State), rank(b.State)), b.UpdatedAt.Compare(a.UpdatedAt), strings.Compare(a.Key, b.Key))
	})
	if q := v.r.URL.Query(); !q.Has(sortParam) && !q.Has(rowsParam) && !q.Has(downloadParam) && len(page.Rows) > listedAtOnce {
		page.Rows, page.Unseen = page.Rows[:listedAtOnce], len(page.Rows)-listedAtOnce
	}
	return v.show(http.StatusOK, "experiments", "Experiments", page)
}

// matches reports whether every word of query is in what people have written about e.
func matches(e client.Experiment, query string) bool {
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

func inTab(e client.Experiment, state string) bool {
	return string(e.State) == state || state == "all" || state == "" && e.State != experiment.StateArchived
}

func tabs(all []client.Experiment, current string) []tab {
	out := []tab{{Name: "All"}}
	if current == "all" || slices.ContainsFunc(all, func(e client.Experiment) bool { return e.State == experiment.StateArchived }) {
		out = []tab{{Name: "All", State: "all"}, {Name: "Not archived"}}
	}
	for _, s := range states() {
		name := string(s)
		out = append(out, tab{Name: strings.ToUpper(name[:1]) + name[1:], State: name})
	}
	for i := range out {
		out[i].Current = out[i].State == current
		for _, e := range all {
			if inTab(e, out[i].State) {
				out[i].Count++
			}
		}
	}
	return slices.DeleteFunc(out, func(t tab) bool { return t.Count == 0 && t.State != "" && !t.Current })
}

// states returns all in the order in which people care for them.
func states() []experiment.State {
	return []experiment.State{experiment.StateRunning, experiment.StatePaused, experiment.StateDraft, experiment.StateStopped, experiment.StateArchived}
}

func rank(s experiment.State) int { return slices.Index(states(), s) }

func unitType(layers []client.Layer, key string) string {
	i := slices.IndexFunc(layers, func(l client.Layer) bool { return l.Key == key })
	if i < 0 {
		return "unit"
	}
	return layers[i].UnitType
}

// summaryPart is what the list tells of a report.
type summaryPart struct {
	Report  *content.Report
	Problem string
	Units   int64
	Today   int64 // that did something
}

// summary is for the list, which does not wait for reports.
func (c *console) summary(v *visit) error {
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
		part.Problem = "It is being worked out."
	}
	if r := found.report; r != nil {
		content.NamesOf(e.Definition).Put(r)
		if part.Units = r.Exposed(); !found.preview.Large && e.State.Live() { // today's figures are read from the events
			part.Today = v.today(e.Key)
		}
	}
	return v.fragment("summary", part)
}

// today returns how many units of an experiment have done something on this day of the viewer,
// 0 if that is not known.
func (v *visit) today(key string) int64 {
	day := v.c.Now().In(v.zone).Format(time.DateOnly)
	s, err := client.Series(v.ctx, v.api, content.SeriesQuery{From: day, TimeZone: v.zone.String(), Experiment: key})
	n := int64(0)
	for _, p := range s.Points {
		if err == nil && p.Date == day {
			n += p.Units
		}
	}
	return n
}

// run returns the number of the one that the viewer asks for; 0 is the latest.
func (v *visit) run() int {
	no, _ := strconv.Atoi(v.r.FormValue("run")) // what is no number asks for none
	return max(no, 0)
}
