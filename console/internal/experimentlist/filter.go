package experimentlist

import (
	"net/url"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/tables"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// The values of the state filter that are not the name of a state. The empty value means all states except archived.
const (
	allStates    = "all"
	activeStates = "active" // running or paused
)

// experimentFilter selects the rows of the experiment list.
type experimentFilter struct {
	Query      string // the search text
	State      string
	Owner, Tag string
}

func filterOf(q url.Values) experimentFilter {
	return experimentFilter{Query: strings.TrimSpace(q.Get("q")), State: q.Get("state"), Owner: q.Get("owner"), Tag: q.Get("tag")}
}

// URL returns the URL of the list with the filter, with the query parameters in pairs (name, value, …) replaced.
func (f experimentFilter) URL(pairs ...string) string {
	current := []string{"q", f.Query, "state", f.State, "owner", f.Owner, "tag", f.Tag}
	return tables.WithParams(url.URL{Path: web.Root + "experiments"}, append(current, pairs...)...)
}

// Narrows reports whether any filter other than the state is set.
func (f experimentFilter) Narrows() bool { return f != experimentFilter{State: f.State} }

// matches reports whether e passes all filters except the state, which the tabs count separately.
func (f experimentFilter) matches(e client.Experiment) bool {
	switch {
	case f.Owner != "" && e.Owner != f.Owner, f.Tag != "" && !e.HasTag(f.Tag):
		return false
	case f.Query == "":
		return true
	}
	return matchesQuery(e, f.Query)
}

// matchesQuery reports whether every word of query occurs in the searchable fields of e.
func matchesQuery(e client.Experiment, query string) bool {
	parts := append([]string{e.Key, e.Name, e.Description, e.Owner, e.Layer, string(e.State)}, e.Tags...)
	for _, t := range e.Treatments {
		parts = append(parts, t.Key, t.Name)
	}
	return display.ContainsAllWords(parts, query)
}

// tab is a state filter with its number of matches.
type tab struct {
	Name, State string
	Count       int
	Current     bool
}

// inTab reports whether e matches a state filter.
func inTab(e client.Experiment, state string) bool {
	switch state {
	case "":
		return e.State != experiment.StateArchived
	case allStates:
		return true
	case activeStates:
		return e.State.Live()
	}
	return string(e.State) == state
}

// stateTabs returns the tabs that have experiments, and the current tab.
func stateTabs(experiments []client.Experiment, current string) []tab {
	out := []tab{{Name: "All"}}
	if current == allStates || slices.ContainsFunc(experiments, func(e client.Experiment) bool { return e.State == experiment.StateArchived }) {
		out = []tab{{Name: "All", State: allStates}, {Name: "Not archived"}}
	}
	out = append(out, tab{Name: "Active", State: activeStates})
	for _, s := range statesInOrder() {
		if !s.Live() || string(s) == current {
			out = append(out, tab{Name: display.SentenceCase(string(s)), State: string(s)})
		}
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
