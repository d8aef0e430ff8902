package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
)

// formPage is the form about an experiment, with what is wrong in it or what it would do.
type formPage struct {
	draft

	Was      *client.Experiment // that is changed; nil: a new one is made
	Places   []place
	Types    []string // of units that are known
	Kinds    []experiment.MetricTraits
	Problems problems
	General  []string // problems of no field
	Bias     bool     // what is refused may be insisted on
	Preview  *preview
	Others   []string // experiments that this one may require
}

// Ran reports whether units have treatments, which stay theirs.
func (p *formPage) Ran() bool { return p.Was != nil && p.Was.Run != nil }

// HasProblems reports whether something is wrong in a part of the form.
func (p *formPage) HasProblems(fields ...string) bool {
	return slices.ContainsFunc(p.Wrong(), func(name string) bool {
		return slices.ContainsFunc(fields, func(part string) bool { return strings.HasPrefix(name, part) })
	})
}

// place is a layer that an experiment may share with others.
type place struct{ Key, Text string }

// preview is what saving a form would do.
type preview struct {
	Text     string
	Changes  []change
	Units    *int64
	Warnings []string
}

// surroundings are what there is beside the experiment of a form.
type surroundings struct {
	layers []client.Layer
	all    []client.Experiment
}

func (v *visit) surroundings(ctx context.Context) (s surroundings, err error) {
	if s.layers, err = v.api.Layers(ctx); err != nil {
		return s, err
	}
	s.all, err = v.api.Experiments(ctx, "")
	return s, err
}

func (c *console) newExperiment(v *visit) error {
	ctx, cancel := v.soon()
	defer cancel()
	s, err := v.surroundings(ctx)
	if err != nil {
		return err
	}
	d := newDraft()
	if len(s.layers) > 0 && !slices.ContainsFunc(s.layers, func(l client.Layer) bool { return l.UnitType == d.UnitType }) {
		d.UnitType = s.layers[0].UnitType
	}
	return v.showForm(http.StatusOK, newFormPage(d, nil, s))
}

func (c *console) edit(v *visit) error {
	ctx, cancel := v.soon()
	defer cancel()
	e, err := v.api.Experiment(ctx, v.r.PathValue("key"))
	if err != nil {
		return err
	}
	s, err := v.surroundings(ctx)
	if err != nil {
		return err
	}
	return v.showForm(http.StatusOK, newFormPage(draftOf(e, v.zone), &e, s))
}

func newFormPage(d draft, was *client.Experiment, s surroundings) *formPage {
	p := &formPage{draft: d, Was: was, Problems: problems{}, Kinds: experiment.MetricKinds()}
	for _, l := range s.layers {
		if !slices.Contains(p.Types, l.UnitType) {
			p.Types = append(p.Types, l.UnitType)
		}
		free := share(freeIn(l.Key, d.Key, s.all))
		p.Places = append(p.Places, place{l.Key, fmt.Sprintf("%s (%s, %s free)", l.Key, words.Plural(l.UnitType), percent(free))})
	}
	for _, e := range s.all {
		if e.Key != d.Key && e.State != experiment.StateArchived && (was == nil || e.Layer != was.Layer) {
			p.Others = append(p.Others, e.Key)
		}
	}
	return p
}

func (v *visit) showForm(status int, p *formPage) error {
	title := "New experiment"
	if p.Was != nil {
		title = "Edit " + p.Was.Key
	}
	return v.show(status, "edit", title, p)
}

func (c *console) create(v *visit) error { return v.submit(nil) }

func (c *console) change(v *visit) error {
	ctx, cancel := v.soon()
	defer cancel()
	e, err := v.api.Experiment(ctx, v.r.PathValue("key"))
	if err != nil {
		return err
	}
	return v.submit(&e)
}

// submit saves a form, or shows it again: with what it would do, or with what is wrong.
func (v *visit) submit(was *client.Experiment) error {
	ctx, cancel := v.soon()
	defer cancel()
	d := readDraft(v.r.PostForm)
	if was != nil {
		d.Key, d.Layer = was.Key, was.Layer
	}
	s, err := v.surroundings(ctx)
	if err != nil {
		return err
	}
	p := newFormPage(d, was, s)
	button := v.r.PostFormValue("do")
	if p.shape(button) {
		return v.showForm(http.StatusOK, p)
	}
	if button == "cross" {
		p.cross()
		return v.showForm(http.StatusOK, p)
	}
	if button == "propose" {
		if err := p.propose(ctx, v); err != nil {
			return err
		}
		return v.showForm(http.StatusOK, p)
	}
	def, layer := p.define(v, s)
	if len(p.Problems)+len(p.General) > 0 {
		return v.showForm(http.StatusUnprocessableEntity, p)
	}
	note := experiment.Note{Reason: d.Reason, AcceptBias: d.AcceptBias, DryRun: button != "save"}
	e, err := v.save(experiment.WithNote(ctx, note), p, def, layer, s)
	if problem, ok := refused(err); ok && problem.Type == client.ProblemStaleETag && was != nil {
		// What the form would do now, so that nothing has to be typed again.
		p.Version, note.DryRun, button = was.Version, true, "preview"
		p.General = append(p.General, "Somebody else has changed the experiment meanwhile. Nothing is saved yet: see below what this form would change now, as it may take back what they did.")
		e, err = v.save(experiment.WithNote(ctx, note), p, def, layer, s)
	}
	if problem, ok := refused(err); ok && problem.Status < http.StatusInternalServerError && problem.Status != http.StatusForbidden && problem.Status != http.StatusUnauthorized {
		p.refuse(problem)
		return v.showForm(http.StatusUnprocessableEntity, p)
	}
	if err != nil {
		return err
	}
	if button == "save" {
		done := "created"
		if was != nil {
			done = "changed"
		}
		return v.goTo(Root + "experiments/" + url.PathEscape(e.Key) + "?done=" + done)
	}
	p.Preview = newPreview(p, def, e, layer)
	return v.showForm(http.StatusOK, p)
}

// cross makes a treatment for each combination of levels.
func (p *formPage) cross() {
	cells, err := experiment.Cross(p.factors())
	if invalid, ok := errors.AsType[*experiment.InvalidError](err); ok {
		p.complain(invalid.Field, invalid.Reason)
		return
	}
	p.Treatments, p.Control = nil, "0"
	for _, t := range cells {
		p.Treatments = append(p.Treatments, armDraftOf(t))
	}
}

// define returns what the form says, and the layer that it needs if that is not there yet.
func (p *formPage) define(v *visit, s surroundings) (experiment.Definition, *client.Layer) {
	var base experiment.Definition
	if p.Was != nil {
		base = p.Was.Definition
	}
	def, bad := p.definition(base, v.zone)
	p.Problems = bad
	var layer *client.Layer
	if p.Layer == "" {
		l := ownLayer(p.Key, p.UnitType, s)
		layer, def.Layer = &l, l.Key
	}
	percents := bad.number("slots", p.Share)
	want, free := slotsOf(percents), freeIn(def.Layer, p.Key, s.all)
	switch {
	case bad["slots"] != "":
	case want < 1 && p.Was == nil || want < 0 || want > experiment.SlotCount:
		bad["slots"] = "Must be between 0.01 and 100."
	case want > slotsIn(free) && want != slotsIn(base.Slots):
		bad["slots"] = fmt.Sprintf("Only %s of this layer is free: other experiments have the rest.", percent(share(free)))
	default:
		def.Slots = allot(base.Slots, free, want)
		for i, step := range def.Ramp {
			if step.Slots < 1 || step.Slots > want { // in percent, as the form has it
				bad[fmt.Sprintf("ramp[%d].slots", i)] = fmt.Sprintf("Must be between 0.01 and %s, the share of all who take part.", shareText(want))
			}
		}
	}
	if invalid, ok := errors.AsType[*experiment.InvalidError](def.Validate()); ok && len(bad) == 0 {
		p.complain(invalid.Field, invalid.Reason)
	}
	return def, layer
}

// ownLayer returns a layer for an experiment that shares none: one that nobody uses, such as
// that of a try before, or a new one.
func ownLayer(key, unitType string, s surroundings) client.Layer {
	for n := 1; ; n++ {
		name := key
		if n > 1 {
			name = fmt.Sprintf("%s_%d", key, n)
		}
		i := slices.IndexFunc(s.layers, func(l client.Layer) bool { return l.Key == name })
		if i < 0 {
			return client.Layer{Key: name, UnitType: unitType}
		}
		used := slices.ContainsFunc(s.all, func(e client.Experiment) bool { return e.Layer == name })
		if l := s.layers[i]; !used && l.UnitType == unitType && l.Domain == "" {
			return l
		}
	}
}

// save creates or changes the experiment, or says what that would do.
func (v *visit) save(ctx context.Context, p *formPage, def experiment.Definition, layer *client.Layer, s surroundings) (client.Experiment, error) {
	dry := experiment.NoteOf(ctx).DryRun
	switch {
	case p.Was != nil:
		return v.api.ReviseExperiment(ctx, def, p.Version)
	case layer == nil:
	case !dry:
		if _, err := v.api.CreateLayer(ctx, layer.Key, layer.UnitType); err != nil {
			return client.Experiment{}, err
		}
	case layer.CreatedAt.IsZero():
		// A layer is for ever, so none is made for a try: another one of such units will do,
		// of which the experiment takes nothing.
		tried := def
		i := slices.IndexFunc(s.layers, func(l client.Layer) bool { return l.UnitType == layer.UnitType && !s.required(def, l.Key) })
		if i < 0 { // what it requires is judged when it is saved
			tried.Requires = nil
			i = slices.IndexFunc(s.layers, func(l client.Layer) bool { return l.UnitType == layer.UnitType })
		}
		if i < 0 {
			return client.Experiment{Definition: def}, nil
		}
		tried.Layer, tried.Slots, tried.Ramp = s.layers[i].Key, []experiment.SlotRange{}, nil
		e, err := v.api.CreateExperiment(ctx, tried)
		e.Definition, e.Warnings = def, nil // which would be about the other layer
		return e, err
	}
	return v.api.CreateExperiment(ctx, def)
}

// required reports whether a layer has an experiment that d requires: d cannot be in it.
func (s surroundings) required(d experiment.Definition, layer string) bool {
	return slices.ContainsFunc(s.all, func(e client.Experiment) bool {
		return e.Layer == layer && slices.ContainsFunc(d.Requires, func(r experiment.Requirement) bool { return r.Experiment == e.Key })
	})
}

func newPreview(p *formPage, def experiment.Definition, e client.Experiment, layer *client.Layer) *preview {
	out := &preview{Changes: newChanges(e.Changes)}
	if e.Units != nil && *e.Units > 0 {
		out.Units = e.Units
	}
	for _, w := range e.Warnings {
		if slices.ContainsFunc(e.Changes, func(c experiment.Change) bool { return c.Why != "" && strings.Contains(w, c.Why) }) {
			continue // the change says so itself
		}
		out.Warnings = append(out.Warnings, sentence(w))
	}
	if p.Was != nil {
		if len(out.Changes) == 0 {
			out.Text = "This is as it was: there is nothing to save."
		}
		return out
	}
	out.Changes = nil // against nothing
	units := "units"
	if layer != nil {
		units = words.Plural(layer.UnitType)
	}
	weights := 0
	for _, t := range def.Treatments {
		weights += t.Weight
	}
	var shares []string
	for _, t := range def.Treatments {
		shares = append(shares, fmt.Sprintf("%s get %s", percent(float64(t.Weight)/float64(weights)), t.Key))
	}
	out.Text = fmt.Sprintf("Once you start it, %s of all %s%s take part. Of those %s.", percent(share(def.Slots)), units, onlyWho(def), strings.Join(shares, ", "))
	if len(def.Ramp) > 0 {
		out.Text += fmt.Sprintf(" It opens step by step, with %s first.", percent(float64(def.Ramp[0].Slots)/experiment.SlotCount))
	}
	return out
}

// onlyWho says which units may take part, if not all.
func onlyWho(d experiment.Definition) string {
	var must []string
	if d.Eligible != "" {
		must = append(must, "match the rule")
	}
	for _, r := range d.Requires {
		must = append(must, "are in "+r.Experiment)
	}
	if len(must) == 0 {
		return ""
	}
	return " who " + strings.Join(must, " and ")
}

// refuse tells what the API has against the form.
func (p *formPage) refuse(problem *client.Problem) {
	if problem.Type == client.ProblemBias {
		p.Bias = true
		p.General = append(p.General, "This would bias the result: "+strings.TrimSuffix(problem.Detail, ". To change it all the same, say accept_bias=1")+".")
		return
	}
	if problem.Field == "" || problem.Type == client.ProblemStaleETag {
		p.General = append(p.General, problemText(problem))
		return
	}
	p.complain(problem.Field, problem.Detail)
}

// complain puts a message at the field that it is about, or at the one nearest to it.
func (p *formPage) complain(field, message string) {
	names := p.names()
	for at := field; at != ""; {
		i := slices.IndexFunc(names, func(name string) bool { return name == at || strings.HasPrefix(name, at+".") })
		if i >= 0 {
			p.Problems[names[i]] = sentence(message)
			return
		}
		at = at[:max(0, strings.LastIndexAny(at, ".["))]
	}
	p.General = append(p.General, sentence(field+": "+message))
}

// names are those of all fields, from top to bottom.
func (p *formPage) names() []string {
	all := []string{"key", "description", "owner", "treatments"}
	list := func(name string, rows int, fields ...string) {
		for i := range rows {
			for _, field := range fields {
				all = append(all, fmt.Sprintf("%s[%d].%s", name, i, field))
			}
		}
	}
	list("treatments", len(p.Treatments), "key", "weight", "values")
	all = append(all, "aa", "factors")
	list("factors", len(p.Factors), "name", "levels")
	all = append(all, "slots", "unit_type", "layer", "eligible", "requires")
	list("requires", len(p.Requires), "experiment", "treatments")
	all = append(all, "start", "end", "max_units", "ramp")
	list("ramp", len(p.Ramp), "at", "slots")
	all = append(all, "metrics")
	list("metrics", len(p.Metrics),
		"key", "kind", "event", "role", "margin", "steps", "per", "window.from_hours", "window.to_hours", "quantile", "baseline_days", "cap", "cap_quantile", "where")
	return append(all, "fixed_horizon", "planned_units", "rate", "lift", "expected_units")
}

// Wrong lists the fields that something is wrong with, from top to bottom.
func (p *formPage) Wrong() []string {
	return slices.DeleteFunc(p.names(), func(name string) bool { return p.Problems[name] == "" })
}

// input is a field with its label and what is wrong with it.
type input struct{ Name, Label, Value, Hint, Problem, Type string }

// Input returns a field for the template that draws it.
func (p *formPage) Input(name, label, value, hint string) input {
	in := input{name, label, value, hint, p.Problems[name], "text"}
	if name == "start" || name == "end" || strings.HasSuffix(name, "].at") {
		in.Type = "datetime-local"
	}
	return in
}

// Rows is how high a field for lines is.
func (i input) Rows() int { return min(10, max(2, 1+strings.Count(i.Value, "\n"))) }
