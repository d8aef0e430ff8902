package console

import (
	"cmp"
	"context"
	"errors"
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

type experimentList struct {
	Query string
	State string // "" is all but archived ones
	Tabs  []tab
	Rows  []listed
	Any   bool // there are some, whatever is looked for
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

	Units string // what they are called
	Share string // of the layer's units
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
	page := experimentList{Query: strings.TrimSpace(v.r.FormValue("q")), State: v.r.FormValue("state"), Any: len(all) > 0}
	all = slices.DeleteFunc(all, func(e client.Experiment) bool { return !matches(e, page.Query) })
	page.Tabs = tabs(all, page.State)
	for _, e := range all {
		if inTab(e, page.State) {
			page.Rows = append(page.Rows, listed{e, words.Plural(unitType(layers, e.Layer)), percent(share(e.Slots))})
		}
	}
	slices.SortFunc(page.Rows, func(a, b listed) int {
		return cmp.Or(cmp.Compare(rank(a.State), rank(b.State)), b.UpdatedAt.Compare(a.UpdatedAt), strings.Compare(a.Key, b.Key))
	})
	return v.show(http.StatusOK, "experiments", "Experiments", page)
}

// matches reports whether every word of query is in what people have written about e.
func matches(e client.Experiment, query string) bool {
	parts := []string{e.Key, e.Description, e.Owner, e.Layer, string(e.State)}
	for _, t := range e.Treatments {
		parts = append(parts, t.Key)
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
	return string(e.State) == state || state == "" && e.State != experiment.StateArchived
}

func tabs(all []client.Experiment, current string) []tab {
	out := []tab{{Name: "All"}}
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
	r, problem, err := v.report(v.r.PathValue("key"))
	if err != nil {
		return err
	}
	part := summaryPart{Report: r, Problem: problem}
	if r != nil {
		part.Units = exposed(*r)
		part.Today = v.today(r.Experiment)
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

// report returns the report of an experiment, or in plain words why there is none now.
func (v *visit) report(key string) (*content.Report, string, error) {
	r, err := v.api.ReportWith(v.ctx, key, content.Settings{Run: v.run()})
	p, answered := refused(err)
	switch {
	case err == nil:
		return &r, "", nil
	case answered && p.Status == http.StatusUnprocessableEntity:
		return nil, sentence(map[string]string{"experiment": "it "}[p.Field] + p.Detail), nil
	case answered && p.Status != http.StatusServiceUnavailable:
		return nil, "", err
	case errors.Is(err, context.DeadlineExceeded) || answered:
		return nil, "The report takes too long at the moment: load the page again in a while.", nil
	}
	return nil, "", err
}

// run returns the number of the one that the viewer asks for; 0 is the latest.
func (v *visit) run() int {
	no, _ := strconv.Atoi(v.r.FormValue("run")) // what is no number asks for none
	return max(no, 0)
}

func exposed(r content.Report) int64 {
	n := int64(0)
	for _, t := range r.Treatments {
		n += t.Exposed
	}
	return n
}
