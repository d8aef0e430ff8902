package experimentpage

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/launch"
	"github.com/xpd-platform/xpd/console/internal/lifecycle"
	"github.com/xpd-platform/xpd/console/internal/results"
	"github.com/xpd-platform/xpd/console/internal/tables"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// experimentPage shows one experiment: its setup, its results and its version history.
type experimentPage struct { //nolint:recvcheck // templates receive it by value
	client.Experiment
	web.Pending // why the results are not shown yet

	Tab          string               // the current tab
	Unit         string               // the unit type, such as "user"
	Units        string               // the plural of Unit
	Share        string               // the share of all units that the experiment enrolls
	Traffic      launch.Traffic       // converts the layer's slots to shares of all units
	Launch       *launch.Summary      // set in the setup tab, unless the approval section shows the same
	Beside       []string             // the keys of the other experiments that own slots in the layer
	Arms         []treatmentRow       // the treatments
	Values       []string             // the names of the treatments' parameters
	Steps        []lifecycle.StepLink // the available state transitions
	Result       *results.Result
	VersionsLate bool          // Versions is slow to load, so the browser script fetches it after the page is shown
	DateRange    dateRangeForm // set in the results and health tabs
	AtStop       *audienceView // in the setup tab, the definition at the stop, if it was edited since
	Notes        notesPart
	Versions     []version
	Asked        int                  // the requested run, or 0 for the latest
	ExampleCalls string               // example API requests for the application
	Alone        bool                 // for a share link: only the results, without links to other pages
	Making       definitionNotices    // notices about the schedule and the shared metrics
	Rights       lifecycle.RightsPart // the viewer's permissions, and the approvals
}

// Runs returns all run numbers, or nil if there is at most one run.
func (p experimentPage) Runs() []int {
	var runs []int
	for no := 1; p.Run != nil && p.Run.No > 1 && no <= p.Run.No; no++ {
		runs = append(runs, no)
	}
	return runs
}

// Shown returns the number of the run whose results the page shows.
func (p experimentPage) Shown() int { return cmp.Or(p.Asked, p.Run.No) }

// treatmentRow is a treatment, formatted for display.
type treatmentRow struct {
	experiment.Treatment

	Share  string
	Values []string // in the order of experimentPage.Values
}

func serveExperiment(v *web.Visit) error {
	if v.Request.FormValue(web.PartParam) == "versions" {
		e, err := v.API.Experiment(v.Ctx, v.Request.PathValue("key"))
		if err != nil {
			return err
		}
		versions, err := loadVersions(v, e)
		if err != nil {
			return err
		}
		return v.Render(http.StatusOK, "experiment", "versions", "", experimentPage{Versions: versions})
	}
	if q := v.Request.URL.Query(); q.Has(web.PartParam) || web.IsResultFile(q.Get(tables.DownloadParam)) {
		return serveResultPart(v)
	}
	page, err := loadExperimentPage(v)
	if err != nil {
		return err
	}
	return v.Show(http.StatusOK, "experiment", page.Title(), page)
}

func loadExperimentPage(v *web.Visit) (page experimentPage, err error) {
	ctx, cancel := v.PageContext()
	defer cancel()
	e, err := v.API.Experiment(ctx, v.Request.PathValue("key"))
	if err != nil {
		return page, err
	}
	if page, err = loadExperimentHead(v, e, requestedTab(v, e)); err != nil {
		return page, err
	}
	if err := page.addSetup(ctx, v); err != nil {
		return page, err
	}
	if page.Notes, err = loadNotesPart(ctx, v, e.Key); err != nil {
		return page, err
	}
	if page.Making, err = newDefinitionNotices(ctx, v, e, page.Making.Flags); err != nil {
		return page, err
	}
	if page.Tab != setupTab {
		err = page.addReport(v)
		return page, err
	}
	if !page.Rights.Review.Waits {
		page.Launch = launch.LoadSummary(ctx, v, e.Definition)
	}
	err = page.addDefinitionAtStop(ctx, v)
	// Listing the versions can be slow, because the API may have to count units to detect a biasing edit.
	page.VersionsLate = e.Run != nil && page.Versions == nil && v.TimeBudget() == web.BudgetWithScript
	if err == nil && page.Versions == nil && !page.VersionsLate {
		page.Versions, err = loadVersions(v, e)
	}
	return page, err
}

// addSetup adds the traffic share, the other experiments of the layer, the treatments and the example requests.
func (p *experimentPage) addSetup(ctx context.Context, v *web.Visit) error {
	layer, domains, err := launch.LayerAndDomains(ctx, v, p.Layer)
	if err != nil {
		return err
	}
	p.Unit, v.UnitType, p.Traffic = layer.UnitType, layer.UnitType, launch.TrafficOf(layer, domains)
	p.Units, p.Share = words.Plural(p.Unit), p.Traffic.At(p.Definition, launch.LastEnrolling(p.Experiment, v.Server.Now()))
	experiments, err := v.API.Experiments(ctx, "")
	if err != nil {
		return err
	}
	for _, o := range experiments {
		if o.Layer == p.Layer && o.Key != p.Key && o.State.OwnsSlots() {
			p.Beside = append(p.Beside, o.Key)
		}
	}
	names, weights := map[string]bool{}, 0
	for _, t := range p.Treatments {
		weights += t.Weight
		for name := range t.Values {
			names[name] = true
		}
	}
	p.Values = slices.Sorted(maps.Keys(names))
	for _, t := range p.Treatments {
		a := treatmentRow{Treatment: t, Share: display.Percent(float64(t.Weight) / float64(max(1, weights)))}
		for _, name := range p.Values {
			text := display.Undefined
			if value, ok := t.Values[name]; ok {
				text = forms.ValueText(value)
			}
			a.Values = append(a.Values, text)
		}
		p.Arms = append(p.Arms, a)
	}
	p.ExampleCalls = fmt.Sprintf(`POST /v1/treatments
{"unit": {"type": %q, "id": "…"}, "experiments": [%q]}

POST /v1/exposures
{"unit": {"type": %q, "id": "…"}, "experiments": [%q]}`, p.Unit, p.Key, p.Unit, p.Key)
	return nil
}

// addReport adds the results, unless they take too long to compute.
func (p *experimentPage) addReport(v *web.Visit) (err error) {
	s := content.Settings{Run: p.Asked, Outlook: true, Baseline: v.Request.URL.Query().Get("baseline")}
	if (p.Tab == resultsTab || p.Tab == healthTab) && !p.Alone {
		if p.DateRange = readDateRange(v); !p.DateRange.isValid() {
			return nil
		}
		s.DateRange = p.DateRange.Range
	}
	var r *content.Report
	if r, p.Pending, err = v.FetchReport(p.Key, s); r != nil {
		p.Result = results.NewNamedResult(*r, p.Definition, p.Unit, v.WantsDifferences())
	}
	return err
}

// serveResultPart serves only the results: as a fragment for the script, or as a download.
func serveResultPart(v *web.Visit) error {
	e, unit, err := experimentWithUnit(v)
	if err != nil {
		return err
	}
	page := experimentPage{Experiment: e, Unit: unit, Units: words.Plural(unit), Asked: v.RequestedRun(), Tab: requestedTab(v, e)}
	if err := page.addReport(v); err != nil {
		return err
	}
	if file := v.Request.FormValue(tables.DownloadParam); page.Result != nil && web.IsResultFile(file) {
		return v.SendSheet(file, page.Result.Cells(""))
	}
	if v.Request.FormValue(web.PartParam) == "verdict" {
		return v.Render(http.StatusOK, "experiment", "verdict", "", page)
	}
	return v.Render(http.StatusOK, "experiment", "part", "", page)
}

// Plan returns the plan that the approval section shows, or nil.
func (p experimentPage) Plan() *launch.Plan { return p.Rights.Plan }

// AnalysisRows lists the analyses of the result on the page.
func (p experimentPage) AnalysisRows() []results.AnalysisRow { return p.Result.Analyses }
