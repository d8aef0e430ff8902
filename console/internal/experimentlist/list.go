package experimentlist

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/inventory"
	"github.com/xpd-platform/xpd/console/internal/launch"
	"github.com/xpd-platform/xpd/console/internal/tables"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/internal/words"
)

// listPageSize is the number of rows on one page of the experiment list.
const listPageSize = 50

// experimentList is the page that lists experiments with their status, results and health.
type experimentList struct {
	summaryList // tracks the refresh of the summaries

	Filter experimentFilter
	Tabs   []tab
	Owners []string // the choices of the owner filter
	Tags   []string // the choices of the tag filter

	Shown  []experimentRow
	Unseen int  // the number of rows after the first page, which are not rendered
	Any    bool // at least one experiment exists, regardless of filters
	File   bool // the list is downloaded, with one fact per column

	Overlaps []overlap         // what the active experiments share; set only in their tab
	Titles   map[string]string // the titles of the experiments in Overlaps, by key
}

// experimentRow is one row of the experiment list.
type experimentRow struct {
	summaryRow

	Units    string        // the plural of the unit type
	Share    string        // the share of all units that the experiment enrolls
	Approval display.Label // empty unless the experiment waits for approval
}

func serveExperiments(v *web.Visit) error {
	if v.Request.URL.Query().Get("approval") == "mine" { // The inbox has replaced this filter.
		return v.Redirect(web.InboxURL)
	}
	return showExperimentList(v, filterOf(v.Request.URL.Query()))
}

// serveOverview serves the list of experiments at the URL of the former overview, which had the running and paused experiments.
func serveOverview(v *web.Visit) error {
	filter := filterOf(v.Request.URL.Query())
	filter.State = activeStates
	return showExperimentList(v, filter)
}

func showExperimentList(v *web.Visit, filter experimentFilter) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	experiments, err := v.API.Experiments(ctx, "")
	if err != nil {
		return err
	}
	waits, err := awaitingApproval(ctx, v)
	if err != nil {
		return err
	}
	q := v.Request.URL.Query()
	page := experimentList{Filter: filter, Any: len(experiments) > 0, File: q.Has(tables.DownloadParam)}
	page.addChoices(experiments)
	experiments = slices.DeleteFunc(experiments, func(e client.Experiment) bool { return !filter.matches(e) })
	page.Tabs = stateTabs(experiments, filter.State)
	experiments = slices.DeleteFunc(experiments, func(e client.Experiment) bool { return !inTab(e, filter.State) })
	if err := page.addRows(ctx, v, experiments, waits); err != nil {
		return err
	}
	if page.File {
		sortFileLikePage(v.Request.URL)
	} else if !q.Has(tables.SortParam) && !q.Has(tables.RowsParam) && len(page.Shown) > listPageSize {
		page.Shown, page.Unseen = page.Shown[:listPageSize], len(page.Shown)-listPageSize
	}
	return v.ShowOrPart("experiments", "Experiments", page)
}

// addChoices collects the values that the filters offer.
func (p *experimentList) addChoices(experiments []client.Experiment) {
	owners, tags := map[string]bool{p.Filter.Owner: true}, map[string]bool{p.Filter.Tag: true}
	for _, e := range experiments {
		owners[e.Owner] = true
		for _, tag := range e.Tags {
			tags[tag] = true
		}
	}
	delete(owners, "")
	delete(tags, "")
	p.Owners, p.Tags = slices.Sorted(maps.Keys(owners)), slices.Sorted(maps.Keys(tags))
}

// addRows adds a row for each experiment, in the default order, and the overlaps between the active experiments.
func (p *experimentList) addRows(ctx context.Context, v *web.Visit, experiments []client.Experiment, waits map[string]approvalWait) error {
	layers, err := v.API.Layers(ctx)
	if err != nil {
		return err
	}
	domains, err := v.API.Targets().Domains(ctx)
	if err != nil {
		return err
	}
	budget := summaryBudget(v)
	if p.File { // a file cannot load its results later
		budget = maxSummaryBudget
	}
	if p.summaryList, err = summarizeExperiments(v, experiments, budget); err != nil { //nolint:contextcheck // reports may outlast the page timeout of ctx
		return err
	}
	if p.Filter.State == activeStates {
		p.Overlaps, p.Titles = findOverlaps(p.Rows, layers), map[string]string{}
		for _, row := range p.Rows {
			p.Titles[row.Key] = row.Title()
		}
	}
	slices.SortStableFunc(p.Rows, compareUrgency)
	for _, s := range p.Rows {
		traffic := launch.TrafficOf(inventory.Catalog{Layers: layers}.Layer(s.Layer), domains)
		row := experimentRow{summaryRow: s, Units: words.Plural(unitType(layers, s.Layer)), Share: traffic.At(s.Definition, launch.LastEnrolling(s.Experiment, v.Server.Now()))}
		if wait, waiting := waits[s.Key]; waiting {
			row.Approval = wait.label()
		}
		p.Shown = append(p.Shown, row)
	}
	return nil
}

// compareUrgency orders experiments by state. Active experiments with problems come first, followed by the experiments that are
// closest to a result. Otherwise the latest change comes first.
func compareUrgency(a, b summaryRow) int {
	rank := func(s summaryRow) int {
		switch {
		case !s.State.Live():
			return 0
		case s.Gist != nil && len(s.Gist.Troubles) > 0:
			return -1
		}
		return s.Wait()
	}
	return cmp.Or(cmp.Compare(stateRank(a.State), stateRank(b.State)), cmp.Compare(rank(a), rank(b)), b.UpdatedAt.Compare(a.UpdatedAt))
}

func (w approvalWait) label() display.Label {
	switch {
	case w.Rejected:
		return display.Label{Class: "bad", Sign: "✗", Text: "rejected"}
	case w.ViewerMayApprove:
		return display.Label{Class: "warning", Sign: "◷", Text: "waiting for your approval"}
	}
	return display.Label{Class: "none", Sign: "◷", Text: "waiting for approval"}
}

// sortFileLikePage replaces the page's sort column in u with the file's column that has the same fact. The file has other
// columns than the page, because its format is released.
func sortFileLikePage(u *url.URL) {
	fileColumns := map[string]string{"4": "12", "5": "16", "6": "5"} // lift, health and owner
	q := u.Query()
	if parts := strings.Split(q.Get(tables.SortParam), "."); len(parts) > 1 && parts[0] == "experiments" {
		parts[1] = cmp.Or(fileColumns[parts[1]], parts[1])
		q.Set(tables.SortParam, strings.Join(parts, "."))
		u.RawQuery = q.Encode()
	}
}

func unitType(layers []client.Layer, key string) string {
	i := slices.IndexFunc(layers, func(l client.Layer) bool { return l.Key == key })
	if i < 0 {
		return "unit"
	}
	return layers[i].UnitType
}

// serveSummary redirects from the released URL of an experiment's summary to the experiment's page.
func serveSummary(v *web.Visit) error {
	return v.Redirect(web.Root + "experiments/" + url.PathEscape(v.Request.PathValue("key")))
}

// approvalWait describes an experiment that cannot go live until its current version is approved.
type approvalWait struct {
	ViewerMayApprove bool
	Rejected         bool // an approver has rejected the version, so the next step is the author's
}

// awaitingApproval returns the experiments that are waiting for approval, by key. It makes one API call.
func awaitingApproval(ctx context.Context, v *web.Visit) (map[string]approvalWait, error) {
	pending, err := v.API.Approvals().Pending(ctx)
	waits := make(map[string]approvalWait, len(pending))
	for _, p := range pending {
		waits[p.Experiment] = approvalWait{ViewerMayApprove: p.MayApprove, Rejected: p.Rejected}
	}
	return waits, err
}
