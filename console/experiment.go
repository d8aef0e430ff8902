package console

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// experimentPage shows one experiment: its setup, its results and its version history.
type experimentPage struct { //nolint:recvcheck // templates receive it by value
	client.Experiment
	pending // why the results are not shown yet

	Unit         string         // the unit type, such as "user"
	Units        string         // the plural of Unit
	Share        string         // the share of all units that the experiment enrolls
	Traffic      traffic        // converts the layer's slots to shares of all units
	Launch       *launchSummary // set for a draft, and while an approval is pending
	Beside       []string       // the keys of the other experiments that own slots in the layer
	Arms         []treatmentRow // the treatments
	Values       []string       // the names of the treatments' parameters
	Steps        []stepLink     // the available state transitions
	Result       *result
	Properties   []string // the properties that are available for a breakdown
	VersionsLate bool     // Versions is slow to load, so the browser script fetches it after the page is shown
	Notes        notesPart
	Past         bool // the run has a daily history to show
	Soon         bool // the daily history loads about as fast as the report, so the browser script embeds it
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

// version is one entry of an experiment's version history, with its changes.
type version struct {
	client.Version

	Title   string
	Changes []change
}

// change is a difference between two versions.
type change struct {
	Field, From, To string
	Effect          label  // which units the change affects
	Why             string // the explanation of Effect
}

func (c *console) experiment(v *visit) error {
	if v.r.FormValue(partParam) == "versions" {
		e, err := v.api.Experiment(v.ctx, v.r.PathValue("key"))
		if err != nil {
			return err
		}
		versions, err := v.loadVersions(e.Key, content.NamesOf(e.Definition))
		if err != nil {
			return err
		}
		return v.render(http.StatusOK, "experiment", "versions", "", experimentPage{Versions: versions})
	}
	if q := v.r.URL.Query(); q.Has(partParam) || isResultFile(q.Get(downloadParam)) {
		return c.serveResultPart(v)
	}
	page, err := v.loadExperimentPage()
	if err != nil {
		return err
	}
	return v.show(http.StatusOK, "experiment", page.Title(), page)
}

func (v *visit) loadExperimentPage() (page experimentPage, err error) {
	ctx, cancel := v.pageContext()
	defer cancel()
	e, err := v.api.Experiment(ctx, v.r.PathValue("key"))
	if err != nil {
		return page, err
	}
	page = experimentPage{Experiment: e, Steps: stepsFrom(e), Asked: v.requestedRun()}
	if err := page.addSetup(ctx, v); err != nil {
		return page, err
	}
	if page.Notes, err = v.notesPart(ctx, e.Key); err != nil {
		return page, err
	}
	if page.Making, err = newDefinitionNotices(ctx, v, e); err != nil {
		return page, err
	}
	if page.Rights, err = newRightsPart(ctx, v, e); err != nil {
		return page, err
	}
	if e.State == experiment.StateDraft || page.Rights.Review.Waits {
		page.Launch = v.launchSummary(ctx, e.Definition)
	}
	if e.Run != nil {
		err = page.addReport(v)
	}
	if err == nil && !page.VersionsLate {
		page.Versions, err = v.loadVersions(e.Key, content.NamesOf(e.Definition))
	}
	return page, err
}

func (v *visit) loadVersions(key string, names content.Names) (out []version, err error) {
	ctx, cancel := v.pageContext()
	defer cancel()
	versions, err := v.api.Versions().List(ctx, key)
	for _, entry := range versions {
		if entry.Author == "xpd" {
			entry.Reason = names.Reason(entry.Reason)
		}
		out = append(out, newVersion(entry))
	}
	return out, err
}

// addSetup adds the traffic share, the other experiments of the layer, the treatments and the example requests.
func (p *experimentPage) addSetup(ctx context.Context, v *visit) error {
	layer, domains, err := v.layerAndDomains(ctx, p.Layer)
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
func (p *experimentPage) addReport(v *visit) error {
	found, err := v.fetchReport(p.Key, content.Settings{Run: p.Asked, Outlook: true})
	if err != nil {
		return err
	}
	p.pending, p.Properties = found.pending, found.preview.Properties
	// Listing the versions can be slow, because the API may have to count units to detect a biasing edit.
	p.VersionsLate = v.timeBudget() == budgetWithScript && found.preview.Seconds > budgetWithoutScript.Seconds()
	p.Past, p.Soon = p.Late, !found.preview.Large
	if r := found.report; r != nil {
		p.Result, p.Past = newNamedResult(*r, p.Definition, p.Unit), !r.MovedOut && r.Exposed() > 0
	}
	return nil
}

// serveResultPart serves only the results: as a fragment for the script, or as a download.
func (c *console) serveResultPart(v *visit) error {
	e, unit, err := v.experimentWithUnit()
	if err != nil {
		return err
	}
	page := experimentPage{Experiment: e, Unit: unit, Units: words.Plural(unit), Asked: v.requestedRun()}
	if err := page.addReport(v); err != nil {
		return err
	}
	if file := v.r.FormValue(downloadParam); page.Result != nil && isResultFile(file) {
		return v.sendSheet(file, page.Result.cells(""))
	}
	return v.render(http.StatusOK, "experiment", "part", "", page)
}

func newVersion(v client.Version) version {
	out := version{Version: v, Changes: newChanges(v.Changes)}
	switch {
	case v.Version == 1:
		out.Title = "Created"
	case len(v.Changes) == 0:
		out.Title = "Saved without changes"
	default:
		out.Title = summarizeChanges(v.Changes)
	}
	return out
}

// summarizeChanges returns a title for a version with the given changes.
func summarizeChanges(changes []experiment.Change) string {
	var names []string
	for _, c := range changes {
		switch c.Field {
		case "state":
			return sentenceCase(stateVerb(formatJSONValue(c.To), formatJSONValue(c.From)))
		case "switched_off":
			if c.To == nil {
				return "Switched on again"
			}
			return "Switched off"
		case "run":
			return "Started a new run"
		}
		if name := fieldName(c.Field); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return "Changed " + strings.Join(names, ", ")
}

// stateVerb returns the past participle for a state transition, such as "started".
func stateVerb(to, from string) string {
	switch {
	case to == string(experiment.StateRunning) && from == string(experiment.StatePaused):
		return "resumed"
	case to == string(experiment.StateRunning):
		return "started"
	}
	return to
}

// sentenceCase capitalizes s as sentence does, without a final period.
func sentenceCase(s string) string { return strings.TrimSuffix(sentence(s), ".") }

// fieldName converts the path of an experiment's field to a readable name.
func fieldName(field string) string {
	parts := strings.Split(field, ".")
	switch kind := strings.TrimSuffix(parts[0], "s"); {
	case len(parts) == 3 && kind == "treatment":
		return fieldName(parts[2]) + " of " + parts[1]
	case len(parts) == 3:
		return fieldName(parts[2]) + " of the " + kind + " " + parts[1]
	case len(parts) == 2:
		return kind + " " + parts[1]
	}
	return cmp.Or(map[string]string{
		"eligible": "targeting rule", "slots": "traffic share", "requires": "prerequisites", "aa": "A/A test", "values": "parameters", "second_person": "approval requirement",
		"withhold_shipped": "withholding of shipped treatments", "max_units": "enrollment limit", "planned_units": "planned sample size",
		"follow_up_hours": "follow-up period", "expected_units": "expected sample size", "fixed_horizon": "fixed-horizon test", "emptied": "withdrawal",
		"start": "start date", "end": "end date",
	}[field], strings.ReplaceAll(field, "_", " "))
}

func newChanges(changes []experiment.Change) []change {
	out := make([]change, 0, len(changes))
	for _, c := range changes {
		from, to := formatChange(c)
		out = append(out, change{Field: fieldName(c.Field), From: from, To: to, Effect: effectOf(c.Effect), Why: sentence(c.Why)})
	}
	return out
}

// effectOf returns the label that says which units a change affects.
func effectOf(e experiment.Effect) label {
	switch e {
	case experiment.EffectNothing:
		return label{"nothing", "", "affects no units"}
	case experiment.EffectNewUnits:
		return label{"new", "", "affects only new units"}
	case experiment.EffectBias:
		return label{"bias", "⚠", "biases the results"}
	case experiment.EffectUnits:
		return label{"units", "!", "affects enrolled units"}
	}
	return label{"", "", string(e)}
}
