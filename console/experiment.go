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

type experimentPage struct { //nolint:recvcheck // templates get it by value
	client.Experiment
	pending

	Unit         string // what is treated: user
	Units        string // the same for many
	Share        string // of the layer
	Beside       []string
	Arms         []arm
	Values       []string // names of what treatments set
	Steps        []stepLink
	Result       *result
	Properties   []string // that it can be broken down by
	VersionsLate bool     // the script fetches them
	Notes        notesPart
	Past         bool // it has come about somehow
	Soon         bool // and that takes no longer to tell than the report
	Versions     []version
	Asked        int    // the run whose result is shown; 0: the latest
	Ask          string // how a shop asks for it
	Alone        bool   // for somebody without a token: the result, and no link to anything else
	Making       makingPart
	Rights       rightsPart
}

// Runs returns the numbers of all, if there are several.
func (p experimentPage) Runs() []int {
	var all []int
	for no := 1; p.Run != nil && p.Run.No > 1 && no <= p.Run.No; no++ {
		all = append(all, no)
	}
	return all
}

// Shown is the number of the run whose result the page has.
func (p experimentPage) Shown() int { return cmp.Or(p.Asked, p.Run.No) }

// arm is a treatment as people read it.
type arm struct {
	experiment.Treatment

	Share  string
	Values []string // in the order of the page's names
}

// version is one change in the history, with its differences.
type version struct {
	client.Version

	Title   string
	Changes []change
}

// change is a difference between two versions.
type change struct {
	Field, From, To string
	Effect          label
	Why             string
}

func (c *console) experiment(v *visit) error {
	if v.r.FormValue(partParam) == "versions" {
		versions, err := v.versions(v.r.PathValue("key"))
		if err != nil {
			return err
		}
		return v.write(http.StatusOK, "experiment", "versions", "", experimentPage{Versions: versions})
	}
	if q := v.r.URL.Query(); q.Has(partParam) || isResultFile(q.Get(downloadParam)) {
		return c.late(v)
	}
	page, err := v.experimentPage()
	if err != nil {
		return err
	}
	return v.show(http.StatusOK, "experiment", page.Title(), page)
}

func (v *visit) experimentPage() (page experimentPage, err error) {
	ctx, cancel := v.soon()
	defer cancel()
	e, err := v.api.Experiment(ctx, v.r.PathValue("key"))
	if err != nil {
		return page, err
	}
	page = experimentPage{Experiment: e, Steps: stepsFrom(e), Asked: v.run()}
	if err := page.describe(ctx, v.api); err != nil {
		return page, err
	}
	if page.Notes, err = v.notesPart(ctx, e.Key); err != nil {
		return page, err
	}
	if page.Making, err = newMakingPart(ctx, v, e); err != nil {
		return page, err
	}
	if page.Rights, err = newRightsPart(ctx, v, e); err != nil {
		return page, err
	}
	if e.Run != nil {
		err = page.report(v)
	}
	if err == nil && !page.VersionsLate {
		page.Versions, err = v.versions(e.Key)
	}
	return page, err
}

func (v *visit) versions(key string) (out []version, err error) {
	ctx, cancel := v.soon()
	defer cancel()
	all, err := client.Versions(ctx, v.api, key)
	for _, one := range all {
		out = append(out, newVersion(one))
	}
	return out, err
}

// describe says who gets what.
func (p *experimentPage) describe(ctx context.Context, api *client.Client) error {
	layers, err := api.Layers(ctx)
	if err != nil {
		return err
	}
	p.Unit = unitType(layers, p.Layer)
	p.Units, p.Share = words.Plural(p.Unit), percent(share(p.Slots))
	all, err := api.Experiments(ctx, "")
	if err != nil {
		return err
	}
	for _, o := range all {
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
		a := arm{Treatment: t, Share: percent(float64(t.Weight) / float64(max(1, weights)))}
		for _, name := range p.Values {
			text := undefined
			if value, ok := t.Values[name]; ok {
				text = fmt.Sprint(value.Any())
			}
			a.Values = append(a.Values, text)
		}
		p.Arms = append(p.Arms, a)
	}
	p.Ask = fmt.Sprintf(`POST /v1/treatments
{"unit": {"type": %q, "id": "…"}, "experiments": [%q]}

POST /v1/exposures
{"unit": {"type": %q, "id": "…"}, "experiments": [%q]}`, p.Unit, p.Key, p.Unit, p.Key)
	return nil
}

// report adds the result, unless it takes long.
func (p *experimentPage) report(v *visit) error {
	found, err := v.fetchReport(p.Key, content.Settings{Run: p.Asked, Outlook: true})
	if err != nil {
		return err
	}
	p.pending, p.Properties = found.pending, found.preview.Properties
	// To tell whether an edit biased the result, the API may have to count units.
	p.VersionsLate = v.patience() == atOnce && found.preview.Seconds > quickly.Seconds()
	p.Past, p.Soon = p.Late, !found.preview.Large
	if r := found.report; r != nil {
		p.Result, p.Past = newNamedResult(*r, p.Definition, p.Unit), !r.MovedOut && r.Exposed() > 0
	}
	return nil
}

// late is the result alone, which the script puts into the page, or a file of it.
func (c *console) late(v *visit) error {
	e, unit, err := v.experimentWithUnit()
	if err != nil {
		return err
	}
	page := experimentPage{Experiment: e, Unit: unit, Units: words.Plural(unit), Asked: v.run()}
	if err := page.report(v); err != nil {
		return err
	}
	if file := v.r.FormValue(downloadParam); page.Result != nil && isResultFile(file) {
		return v.sendSheet(file, page.Result.cells(""))
	}
	return v.write(http.StatusOK, "experiment", "part", "", page)
}

func newVersion(v client.Version) version {
	out := version{Version: v, Changes: newChanges(v.Changes)}
	switch {
	case v.Version == 1:
		out.Title = "Created"
	case len(v.Changes) == 0:
		out.Title = "Saved without a change"
	default:
		out.Title = titleOf(v.Changes)
	}
	return out
}

// titleOf sums up what was changed.
func titleOf(changes []experiment.Change) string {
	var names []string
	for _, c := range changes {
		switch c.Field {
		case "state":
			return sentenceCase(stateVerb(plain(c.To), plain(c.From)))
		case "switched_off":
			if c.To == nil {
				return "Switched on again"
			}
			return "Switched off"
		case "run":
			return "Began a new run"
		}
		if name := fieldName(c.Field); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return "Changed " + strings.Join(names, ", ")
}

func stateVerb(to, from string) string {
	switch {
	case to == string(experiment.StateRunning) && from == string(experiment.StatePaused):
		return "resumed"
	case to == string(experiment.StateRunning):
		return "started"
	}
	return to
}

func sentenceCase(s string) string { return strings.TrimSuffix(sentence(s), ".") }

// fieldName is the name of a part of an experiment without what code needs.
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
		"eligible": "rule for who takes part", "slots": "share of the traffic", "requires": "required experiments", "aa": "A/A test",
		"withhold_shipped": "keeping back of what is shipped", "max_units": "largest size", "planned_units": "planned size",
		"expected_units": "expected size", "fixed_horizon": "way of judging", "emptied": "withdrawal", "start": "start date", "end": "end date",
	}[field], strings.ReplaceAll(field, "_", " "))
}

func newChanges(all []experiment.Change) []change {
	out := make([]change, 0, len(all))
	for _, c := range all {
		from, to := plainly(c)
		out = append(out, change{Field: fieldName(c.Field), From: from, To: to, Effect: effectOf(c.Effect), Why: sentence(c.Why)})
	}
	return out
}

// effectOf says whom a change is for.
func effectOf(e experiment.Effect) label {
	switch e {
	case experiment.EffectNothing:
		return label{"nothing", "", "changes nothing for anybody"}
	case experiment.EffectNewUnits:
		return label{"new", "", "only for those who come from now on"}
	case experiment.EffectBias:
		return label{"bias", "⚠", "biases the result"}
	case experiment.EffectUnits:
		return label{"units", "!", "changes what people get who are in it"}
	}
	return label{"", "", string(e)}
}
