package console

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// experimentPage shows one experiment: its setup, its results and its version history.
type experimentPage struct { //nolint:recvcheck // templates receive it by value
	client.Experiment
	pending // why the results are not shown yet

	Tab          string         // the current tab
	Unit         string         // the unit type, such as "user"
	Units        string         // the plural of Unit
	Share        string         // the share of all units that the experiment enrolls
	Traffic      traffic        // converts the layer's slots to shares of all units
	Launch       *launchSummary // set in the setup tab, unless the approval section shows the same
	Beside       []string       // the keys of the other experiments that own slots in the layer
	Arms         []treatmentRow // the treatments
	Values       []string       // the names of the treatments' parameters
	Steps        []stepLink     // the available state transitions
	Result       *result
	VersionsLate bool          // Versions is slow to load, so the browser script fetches it after the page is shown
	DateRange    dateRangeForm // set in the results tab
	AtStop       *audienceView // in the setup tab, the definition at the stop, if it was edited since
	Notes        notesPart
	Versions     []version
	Asked        int               // the requested run, or 0 for the latest
	ExampleCalls string            // example API requests for the application
	Alone        bool              // for a share link: only the results, without links to other pages
	Making       definitionNotices // notices about the schedule and the shared metrics
	Rights       rightsPart        // the viewer's permissions, and the approvals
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

func serveExperiment(v *visit) error {
	if v.r.FormValue(partParam) == "versions" {
		e, err := v.api.Experiment(v.ctx, v.r.PathValue("key"))
		if err != nil {
			return err
		}
		versions, err := loadVersions(v, e.Key, content.NamesOf(e.Definition))
		if err != nil {
			return err
		}
		return v.render(http.StatusOK, "experiment", "versions", "", experimentPage{Versions: versions})
	}
	if q := v.r.URL.Query(); q.Has(partParam) || isResultFile(q.Get(downloadParam)) {
		return serveResultPart(v)
	}
	page, err := loadExperimentPage(v)
	if err != nil {
		return err
	}
	return v.show(http.StatusOK, "experiment", page.Title(), page)
}

func loadExperimentPage(v *visit) (page experimentPage, err error) {
	ctx, cancel := v.pageContext()
	defer cancel()
	e, err := v.api.Experiment(ctx, v.r.PathValue("key"))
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
		page.Launch = loadLaunchSummary(ctx, v, e.Definition)
	}
	err = page.addDefinitionAtStop(ctx, v)
	// Listing the versions can be slow, because the API may have to count units to detect a biasing edit.
	page.VersionsLate = e.Run != nil && page.Versions == nil && v.timeBudget() == budgetWithScript
	if err == nil && page.Versions == nil && !page.VersionsLate {
		page.Versions, err = loadVersions(v, e.Key, content.NamesOf(e.Definition))
	}
	return page, err
}

// addSetup adds the traffic share, the other experiments of the layer, the treatments and the example requests.
func (p *experimentPage) addSetup(ctx context.Context, v *visit) error {
	layer, domains, err := layerAndDomains(ctx, v, p.Layer)
	if err != nil {
		return err
	}
	p.Unit, p.Traffic = layer.UnitType, trafficOf(layer, domains)
	p.Units, p.Share = words.Plural(p.Unit), p.Traffic.At(p.Definition, lastEnrolling(p.Experiment, v.c.Now()))
	experiments, err := v.api.Experiments(ctx, "")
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
		a := treatmentRow{Treatment: t, Share: percent(float64(t.Weight) / float64(max(1, weights)))}
		for _, name := range p.Values {
			text := undefined
			if value, ok := t.Values[name]; ok {
				text = valueText(value)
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
func (p *experimentPage) addReport(v *visit) (err error) {
	s := content.Settings{Run: p.Asked, Outlook: true, Baseline: v.r.URL.Query().Get("baseline")}
	if p.Tab == resultsTab && !p.Alone {
		if p.DateRange = readDateRange(v); !p.DateRange.isValid() {
			return nil
		}
		s.DateRange = p.DateRange.Range
	}
	var r *content.Report
	if r, p.pending, err = v.fetchReport(p.Key, s); r != nil {
		p.Result = newNamedResult(*r, p.Definition, p.Unit, v.wantsDifferences())
	}
	return err
}

// serveResultPart serves only the results: as a fragment for the script, or as a download.
func serveResultPart(v *visit) error {
	e, unit, err := experimentWithUnit(v)
	if err != nil {
		return err
	}
	page := experimentPage{Experiment: e, Unit: unit, Units: words.Plural(unit), Asked: v.requestedRun(), Tab: requestedTab(v, e)}
	if err := page.addReport(v); err != nil {
		return err
	}
	if file := v.r.FormValue(downloadParam); page.Result != nil && isResultFile(file) {
		return v.sendSheet(file, page.Result.cells(""))
	}
	if v.r.FormValue(partParam) == "verdict" {
		return v.render(http.StatusOK, "experiment", "verdict", "", page)
	}
	return v.render(http.StatusOK, "experiment", "part", "", page)
}

// Plan returns the plan that the approval section shows, or nil.
func (p experimentPage) Plan() *launchPlan { return p.Rights.Plan }

// AnalysisRows lists the analyses of the result on the page.
func (p experimentPage) AnalysisRows() []analysisRow { return p.Result.analyses }
