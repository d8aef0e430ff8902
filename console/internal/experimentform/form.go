package experimentform

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/manifest"
	"github.com/xpd-platform/xpd/console/internal/changeview"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/inventory"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
)

// formPage is the page that creates or edits an experiment, with validation errors or a preview.
type formPage struct {
	draft
	forms.Errors

	Was     *client.Experiment // the experiment being edited, or nil for a new experiment
	Places  []forms.Option     // the existing layers to choose from
	Types   []string           // the known unit types
	Domains []string           // all domains except "everyone"
	Bias    string             // the API's refusal for bias, which the user can override
	Notice  string             // describes an automatic change to the form
	Preview *changeview.Preview
	Others  []string // experiments that can be prerequisites
	Choices forms.Choices

	Flags []string // the flags from which a blank form can be filled in
	Flag  string   // the chosen flag

	shared        []experiment.SharedMetric
	layerUnitType string
}

// Ran reports whether the experiment has been started, so that units have sticky assignments.
func (p *formPage) Ran() bool { return p.Was != nil && p.Was.Run != nil }

// Settled reports whether a treatment's key is read-only, because the treatment has been part of a run.
func (p *formPage) Settled(key string) bool {
	return p.Ran() && slices.ContainsFunc(p.Was.Treatments, func(t experiment.Treatment) bool { return t.Key == key })
}

// ManyPlaces reports whether the list of layers may be truncated, in which case the user types the layer's key.
func (p *formPage) ManyPlaces() bool { return len(p.Places) == forms.MaxOptions }

// WeightShare returns the percentage of new units that treatment i gets, or a dash while a weight is invalid.
func (p *formPage) WeightShare(i int) string {
	errs, weights, total := forms.Problems{}, make([]int64, len(p.Treatments)), 0.0
	for j, t := range p.Treatments {
		weights[j] = errs.ParseInt("weight", t.Weight)
		total += float64(weights[j])
	}
	if len(errs) > 0 || total == 0 || slices.Min(weights) < 0 {
		return "–"
	}
	return display.Percent(float64(weights[i]) / total)
}

func serveNewExperiment(v *web.Visit) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	s, err := inventory.LoadCatalog(ctx, v)
	if err != nil {
		return err
	}
	d, notice := newDraft(s.Shared...), ""
	if len(s.Layers) > 0 && !slices.ContainsFunc(s.Layers, func(l client.Layer) bool { return l.UnitType == d.UnitType }) {
		d.UnitType = s.Layers[0].UnitType
	}
	if key := v.Request.FormValue("copy"); key != "" {
		e, err := v.API.Experiment(ctx, key)
		if err != nil {
			return err
		}
		d, notice = copyOf(e, v.Zone, s), "This is a copy of "+e.Title()+", without its dates and results. The copy is not saved yet. "+
			"On a flag, the copy is placed beside the original."
	}
	if key := v.Request.URL.Query().Get("flag"); key != "" {
		f, err := v.API.Flags().Get(ctx, key)
		if err != nil {
			return err
		}
		notice = d.prefillFromFlag(f)
	}
	if owners := v.Owners(); len(owners) > 0 && !v.MayChange(d.Owner) {
		d.Owner = owners[0]
	}
	d.addDefaults(s.Shared)
	p := newFormPage(d, nil, s)
	p.Notice = notice
	if err := p.offerFlags(ctx, v); err != nil {
		return err
	}
	return showExperimentForm(v, p)
}

func editExperiment(v *web.Visit) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	e, err := v.API.Experiment(ctx, v.Request.PathValue("key"))
	if err != nil {
		return err
	}
	s, err := inventory.LoadCatalog(ctx, v)
	if err != nil {
		return err
	}
	shown, notice := e, ""
	if number, err := strconv.ParseInt(v.Request.URL.Query().Get("restore"), 10, 64); err == nil {
		earlier, err := v.API.Versions().Get(ctx, e.Key, number)
		if err != nil {
			return err
		}
		shown.Definition, notice = *earlier.Definition, fmt.Sprintf("The form shows version %d. To restore that version, preview and save the changes.", number)
	}
	d := draftOf(shown, v.Zone)
	if d.More, err = manifest.Rest(shown.Definition, formFields()...); err != nil {
		return err
	}
	p := newFormPage(d, &e, s)
	p.Notice = notice
	return showExperimentForm(v, p)
}

// newFormPage returns the form for d, with the choices that s offers. The experiment stored is nil if d is new.
func newFormPage(d draft, stored *client.Experiment, s inventory.Catalog) *formPage {
	p := &formPage{draft: d, Was: stored, Errors: forms.NewErrors(), Choices: s.Choices, shared: s.Shared}
	p.layerUnitType = cmp.Or(s.Layer(d.Layer).UnitType, d.UnitType)
	inLayer := map[string][]client.Experiment{}
	for _, e := range s.Experiments {
		inLayer[e.Layer] = append(inLayer[e.Layer], e)
		canBePrerequisite := e.Key != d.Key && e.State != experiment.StateArchived && (stored == nil || e.Layer != stored.Layer)
		if canBePrerequisite && len(p.Others) < forms.MaxOptions {
			p.Others = append(p.Others, e.Key)
		}
	}
	for _, l := range s.Layers {
		if !slices.Contains(p.Types, l.UnitType) {
			p.Types = append(p.Types, l.UnitType)
		}
		if free := display.ShareOf(inventory.FreeSlots(l.Key, d.Key, inLayer[l.Key])); len(p.Places) < forms.MaxOptions {
			p.Places = append(p.Places, forms.Option{Key: l.Key, Text: fmt.Sprintf("%s (%s, %s free)", l.Key, words.Plural(l.UnitType), display.Percent(free))})
		}
	}
	for _, domain := range s.Domains {
		if domain.Key != experiment.EveryoneDomain {
			p.Domains = append(p.Domains, domain.Key)
		}
	}
	return p
}

func showExperimentForm(v *web.Visit, p *formPage) error {
	title, status := "New experiment", p.Status()
	v.UnitType = p.layerUnitType
	if p.Was != nil {
		title = "Edit " + p.Was.Title()
	}
	if p.Bias != "" {
		status = http.StatusUnprocessableEntity
	}
	return v.Show(status, "edit", title, p)
}

func createExperiment(v *web.Visit) error { return submitExperiment(v, nil) }

func updateExperiment(v *web.Visit) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	e, err := v.API.Experiment(ctx, v.Request.PathValue("key"))
	if err != nil {
		return err
	}
	return submitExperiment(v, &e)
}

// submitExperiment handles a submitted experiment form. It saves the form, or renders it again with a preview or with
// errors. The experiment stored is nil if the form creates a new experiment.
func submitExperiment(v *web.Visit, stored *client.Experiment) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	d := readDraft(v.Request.PostForm)
	if stored != nil {
		d.Key, d.Layer = stored.Key, stored.Layer
	}
	s, err := inventory.LoadCatalog(ctx, v)
	if err != nil {
		return err
	}
	p := newFormPage(d, stored, s)
	p.Eligible = p.Choices.ExtendRule(v, &p.Errors, "eligible")
	for i, m := range p.Metrics {
		p.Metrics[i] = m.WithBuiltFilters(v, p.Choices, &p.Errors, fmt.Sprintf("metrics[%d].", i))
	}
	switch button := v.Request.PostFormValue("do"); {
	case p.HasErrors(), forms.PressedBuilderButton(v), p.handleSharedMetricButton(button, v.Posted("shared")):
	case p.handleRowButton(button):
		p.Focus = p.addedInput(button)
	case button == "cross":
		p.crossFactors()
	case button == "propose":
		if err = p.proposeSampleSize(ctx, v); !p.HasErrors() {
			p.Focus = "planned_units"
		}
	default:
		if p.crossFactorsIfNeeded() {
			button = "preview"
		}
		var done string
		if done, err = p.saveOrPreview(ctx, v, s, button); done != "" {
			return v.Redirect(done)
		}
	}
	if err != nil {
		return err
	}
	return showExperimentForm(v, p)
}

// saveOrPreview saves the form if the user has confirmed its preview, and returns the redirect target. Otherwise, it returns ""
// and leaves the problems or the preview in p. The button is "save", "insist" (save and accept the bias) or "rerun"
// (save and start a new run). Any other button requests a preview.
func (p *formPage) saveOrPreview(ctx context.Context, v *web.Visit, s inventory.Catalog, button string) (next string, err error) {
	def := p.buildDefinition(v, s)
	if p.HasErrors() {
		return "", nil
	}
	if err := p.addPreview(ctx, v, def, s); err != nil || p.Preview == nil {
		return "", err
	}
	reruns := button == "rerun" && p.Ran()
	savesWithoutBias := button == "save" && p.Bias == ""
	pressedSave := !p.HasErrors() && (savesWithoutBias || button == "insist" || reruns)
	if !v.ConfirmPreview(pressedSave, def.WithNewest(p.shared), p.Preview.Impact) {
		return "", nil
	}
	p.Preview, p.Bias = nil, ""
	var e client.Experiment
	done := "changed"
	switch {
	case reruns:
		done = string(client.NewRun)
		e, err = p.saveAsNewRun(ctx, v, def)
	case p.Was == nil:
		done = "created"
		fallthrough
	default:
		note := experiment.Note{Reason: p.Reason, AcceptBias: p.Was != nil && (p.AcceptBias || button == "insist")}
		e, err = p.save(experiment.WithNote(ctx, note), v, def)
	}
	if err = p.addRefusal(err); err != nil || p.HasErrors() || p.Bias != "" {
		return "", err
	}
	return finishSaving(ctx, v, e, done), nil
}

// finishSaving positions a new experiment in its flags, and returns the redirect target.
func finishSaving(ctx context.Context, v *web.Visit, e client.Experiment, done string) string {
	if flag := placeOnFlags(ctx, v, e); flag != "" {
		return web.Root + "flags/" + url.PathEscape(flag) + "?done=unplaced"
	}
	return web.Root + "experiments/" + url.PathEscape(e.Key) + "?done=" + done
}

// crossFactors replaces the treatments with one treatment per combination of factor levels.
func (p *formPage) crossFactors() {
	cells, err := experiment.Cross(p.parseFactors(p.Problems))
	if p.HasProblems("factors") {
		return
	}
	if invalid, ok := errors.AsType[*experiment.InvalidError](err); ok {
		p.addFieldError(invalid.Field, invalid.Reason)
		return
	}
	p.Treatments, p.Control = nil, "0"
	for _, t := range cells {
		p.Treatments = append(p.Treatments, treatmentDraftOf(t))
	}
}

// crossFactorsIfNeeded calls crossFactors if the user entered factors without editing the treatments, or has added a
// factor since. It reports whether it replaced the treatments, in which case it also sets p.Notice.
func (p *formPage) crossFactorsIfNeeded() bool {
	factors, complete := p.parseFactors(forms.Problems{}), true
	if _, err := experiment.Cross(factors); len(factors) == 0 || p.Ran() || err != nil {
		return false
	}
	for _, t := range p.parseTreatments(forms.Problems{}) {
		for name, value := range t.Values {
			if !slices.ContainsFunc(factors, func(f experiment.Factor) bool { return f.Name == name && slices.Contains(f.Levels, value) }) {
				return false // crossing would discard this value
			}
		}
		complete = complete && len(t.Values) == len(factors)
	}
	if complete && len(p.Treatments) > 0 {
		return false
	}
	p.crossFactors()
	p.Notice = fmt.Sprintf("Generated %d treatments, one for each combination of levels. You can edit their names and weights below.", len(p.Treatments))
	return true
}

// buildDefinition converts the form to a definition and records validation errors in p.
func (p *formPage) buildDefinition(v *web.Visit, s inventory.Catalog) experiment.Definition {
	var base experiment.Definition
	if p.Was != nil {
		base = p.Was.Definition
	}
	def, errs := p.definition(base, v.Zone)
	p.Problems = errs
	if owners := v.Owners(); len(owners) > 0 && !v.MayChange(def.Owner) {
		errs["owner"] = "You can create and edit only experiments owned by " + strings.Join(owners, " and ") + "."
	}
	if p.Was == nil && slices.ContainsFunc(s.Experiments, func(e client.Experiment) bool { return e.Key == def.Key }) {
		errs["key"] = fmt.Sprintf("An experiment with the key %s already exists. Enter another name or another key.", def.Key)
	}
	if p.Layer == "" {
		if def.LayerUnitType, def.LayerDomain = forms.KeyFrom(p.UnitType), p.Domain; def.LayerUnitType == "" {
			errs["unit_type"] = "Enter the unit type, such as user."
		}
	}
	p.allocateSlots(&def, base.Slots, inventory.FreeSlots(def.Layer, def.Key, s.Experiments))
	if strings.TrimSpace(p.More) != "" {
		more, err := manifest.Extend(def, p.More)
		if lineProblem, ok := errors.AsType[manifest.Problem](err); ok {
			errs["more"] = forms.FormatLineError(lineProblem.Line, lineProblem.Field, lineProblem.Reason)
		} else if invalid, ok := errors.AsType[*experiment.InvalidError](err); ok { // a form input is invalid, possibly only in combination with the YAML
			p.addFieldError(invalid.Field, invalid.Reason)
		} else if err != nil {
			errs["more"] = display.Sentence(err.Error())
		} else {
			def = more
		}
	}
	for _, m := range def.Mistakes() {
		p.addFieldError(m.Field, m.Reason)
	}
	if p.HasErrors() && def.Eligible != "" && def.Eligible != base.Eligible { // without other errors, the API validates the rule
		if _, err := forms.CompileRule(def.Eligible); err != nil {
			p.addFieldError("eligible", err.Error())
		}
	}
	return def
}

// AllocateSlots gives def the slots for the traffic share in the form. It prefers owned, the experiment's current slots, to
// free, the slots that no other experiment in the layer has. It records an invalid share or ramp step in p.Problems.
func (p *formPage) allocateSlots(def *experiment.Definition, owned, free []experiment.SlotRange) {
	errs := p.Problems
	want := forms.SlotsOf(errs.ParseNumber("slots", p.Share))
	tooSmall := want < 1 && p.Was == nil && p.Share != "0" // a new experiment gets no slots only with an explicit 0
	switch {
	case errs["slots"] != "":
	case tooSmall || want < 0 || want > experiment.SlotCount:
		errs["slots"] = "Must be between 0.01 and 100."
	case want > display.SlotsIn(free) && want != display.SlotsIn(owned):
		errs["slots"] = fmt.Sprintf("Only %s of this layer is free. Other experiments use the rest.", display.Percent(display.ShareOf(free)))
	default:
		def.Slots = inventory.AllocateSlots(owned, free, want)
		for i, step := range def.Ramp {
			if step.Slots < 1 || step.Slots > want { // report it here in percent, as the form shows it
				errs[fmt.Sprintf("ramp[%d].slots", i)] = fmt.Sprintf("Must be between 0.01 and %s, the experiment's traffic share.", forms.ShareText(want))
			}
		}
	}
}

// save creates or updates the experiment, or does a dry run if ctx requests one.
func (p *formPage) save(ctx context.Context, v *web.Visit, def experiment.Definition) (client.Experiment, error) {
	if p.Was != nil {
		return v.API.ReviseExperiment(ctx, def, p.Version)
	}
	return v.API.CreateExperiment(ctx, def)
}
