package experimentpage

import (
	"maps"
	"net/url"
	"slices"
	"strconv"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/launch"
	"github.com/xpd-platform/xpd/console/internal/lifecycle"
	"github.com/xpd-platform/xpd/console/internal/web"
)

// The tabs of an experiment's page. The tabs for time series and breakdowns have their own paths.
const (
	tabParam     = "tab"
	resultsTab   = "results"
	healthTab    = "health"
	historyTab   = "history"
	breakdownTab = "breakdown"
	setupTab     = "setup"
)

// requestedTab returns the tab to show at the experiment's own path. An experiment without a run has only its set-up.
func requestedTab(v *web.Visit, e client.Experiment) string {
	switch tab := v.Request.URL.Query().Get(tabParam); {
	case e.Run == nil:
		return setupTab
	case tab == healthTab || tab == setupTab:
		return tab
	}
	return resultsTab
}

// loadExperimentHead returns the data for the title, the actions and the tabs of an experiment's page. It loads nothing for a
// request that wants only the slow part of the page.
func loadExperimentHead(v *web.Visit, e client.Experiment, tab string) (page experimentPage, err error) {
	page = experimentPage{Experiment: e, Steps: lifecycle.StepsFrom(e), Asked: v.RequestedRun(), Tab: tab}
	if v.Request.URL.Query().Has(web.PartParam) {
		return page, nil
	}
	ctx, cancel := v.PageContext()
	defer cancel()
	if page.Making.Flags, err = launch.FetchExperimentFlags(ctx, v.API, e); err != nil {
		return page, err
	}
	if page.Rights, err = lifecycle.NewRightsPart(ctx, v, e); err == nil && isHeldBack(e) {
		page.Versions, err = loadVersions(v, e)
	}
	return page, err
}

// TabURL returns the URL of a tab for a run. Run 0 is the latest run. The results, the health checks and the breakdowns share their
// date range.
func (p experimentPage) TabURL(tab string, run int) string {
	u, q := url.URL{Path: web.Root + "experiments/" + p.Key}, url.Values{}
	switch tab {
	case historyTab, breakdownTab:
		u.Path += "/" + tab
	case healthTab, setupTab:
		q.Set(tabParam, tab)
	}
	if (tab == resultsTab || tab == healthTab || tab == breakdownTab) && run == p.Asked {
		maps.Copy(q, p.DateRange.Params)
	}
	if run != 0 {
		q.Set("run", strconv.Itoa(run))
	}
	u.RawQuery = q.Encode()
	return u.String()
}

// Tabs returns the links to the tabs. Each link's Path is a complete URL path.
func (p experimentPage) Tabs() (tabs []display.Link) {
	if p.Run == nil {
		return nil
	}
	for _, t := range [][2]string{
		{resultsTab, "Results"}, {healthTab, "Health"}, {historyTab, "Time series"}, {breakdownTab, "Breakdowns"}, {setupTab, "Set-up and history"},
	} {
		tabs = append(tabs, display.Link{Path: p.TabURL(t[0], p.Asked), Name: t[1], Current: t[0] == p.Tab})
	}
	return tabs
}

// PrimaryStep returns the transition that usually comes next in the experiment's state, or nil if the viewer may not take it.
func (p experimentPage) PrimaryStep() *lifecycle.StepLink {
	steps := []client.Step{client.SwitchOn, client.Start, client.Resume, client.Stop}
	if held := p.HeldBy(); held != nil && held.IsAutomatic() { // Overruling a guardrail is not the usual next step.
		steps = []client.Step{client.Stop}
	}
	for _, step := range steps {
		if i := slices.IndexFunc(p.Steps, func(s lifecycle.StepLink) bool { return s.Step == step }); i >= 0 {
			if !p.Rights.Allows(step) {
				return nil
			}
			return &p.Steps[i]
		}
	}
	return nil
}

// MenuSteps returns the other transitions that the viewer may take.
func (p experimentPage) MenuSteps() []lifecycle.StepLink {
	primary := p.PrimaryStep()
	return slices.DeleteFunc(slices.Clone(p.Steps), func(s lifecycle.StepLink) bool {
		return !p.Rights.Allows(s.Step) || primary != nil && s.Step == primary.Step
	})
}
