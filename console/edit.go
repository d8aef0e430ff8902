package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/manifest"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/targeting"
	"github.com/xpd-platform/xpd/internal/words"
)

// formPage is the form about an experiment, with what is wrong in it or what it would do.
type formPage struct {
	draft
	mistakes

	Was     *client.Experiment // that is changed; nil: a new one is made
	Places  []option           // layers that it may share with others
	Types   []string           // of units that are known
	Domains []string           // but for everyone
	Bias    string             // why it is refused, which may be insisted on
	Notice  string             // what the form has done by itself
	Preview *preview
	Others  []string // experiments that this one may require

	shared []experiment.SharedMetric
}

// maxOptions bounds a list to choose from. What is not in it can be typed.
const maxOptions = 200

// Ran reports whether units have treatments, which stay theirs.
func (p *formPage) Ran() bool { return p.Was != nil && p.Was.Run != nil }

// Settled reports whether a treatment has run, so that its key stays.
func (p *formPage) Settled(key string) bool {
	return p.Ran() && slices.ContainsFunc(p.Was.Treatments, func(t experiment.Treatment) bool { return t.Key == key })
}

// ManyPlaces reports whether there are more layers than a list can offer.
func (p *formPage) ManyPlaces() bool { return len(p.Places) == maxOptions }

// surroundings are what there is beside the experiment of a form.
type surroundings struct {
	layers  []client.Layer
	all     []client.Experiment
	domains []experiment.Domain
	shared  []experiment.SharedMetric
}

func (v *visit) surroundings(ctx context.Context) (s surroundings, err error) {
	if s.layers, err = v.api.Layers(ctx); err != nil {
		return s, err
	}
	if s.domains, err = client.NewTargets(v.api).Domains(ctx); err != nil {
		return s, err
	}
	if s.shared, err = client.SharedMetrics(ctx, v.api); err != nil {
		return s, err
	}
	s.all, err = v.api.Experiments(ctx, "")
	return s, err
}

// layer returns the zero one if there is none with the key.
func (s surroundings) layer(key string) client.Layer {
	if i := slices.IndexFunc(s.layers, func(l client.Layer) bool { return l.Key == key }); i >= 0 {
		return s.layers[i]
	}
	return client.Layer{}
}

func (c *console) newExperiment(v *visit) error {
	ctx, cancel := v.soon()
	defer cancel()
	s, err := v.surroundings(ctx)
	if err != nil {
		return err
	}
	d, notice := newDraft(s.shared...), ""
	if len(s.layers) > 0 && !slices.ContainsFunc(s.layers, func(l client.Layer) bool { return l.UnitType == d.UnitType }) {
		d.UnitType = s.layers[0].UnitType
	}
	if key := v.r.FormValue("copy"); key != "" {
		e, err := v.api.Experiment(ctx, key)
		if err != nil {
			return err
		}
		d, notice = copyOf(e, v.zone, s), "This is a copy of "+e.Title()+", without its dates, its people and its result. Nothing is saved yet."
	}
	if owners := v.owners(); len(owners) > 0 && !v.mayChange(d.Owner) {
		d.Owner = owners[0]
	}
	d.addDefaults(s.shared)
	p := newFormPage(d, nil, s)
	p.Notice = notice
	return v.showForm(p)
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
	d := draftOf(e, v.zone)
	if d.More, err = manifest.Rest(e.Definition, formFields()...); err != nil {
		return err
	}
	return v.showForm(newFormPage(d, &e, s))
}

func newFormPage(d draft, was *client.Experiment, s surroundings) *formPage {
	p := &formPage{draft: d, Was: was, mistakes: newMistakes(), shared: s.shared}
	inLayer := map[string][]client.Experiment{}
	for _, e := range s.all {
		inLayer[e.Layer] = append(inLayer[e.Layer], e)
		if e.Key != d.Key && e.State != experiment.StateArchived && (was == nil || e.Layer != was.Layer) && len(p.Others) < maxOptions {
			p.Others = append(p.Others, e.Key)
		}
	}
	for _, l := range s.layers {
		if !slices.Contains(p.Types, l.UnitType) {
			p.Types = append(p.Types, l.UnitType)
		}
		if free := share(freeIn(l.Key, d.Key, inLayer[l.Key])); len(p.Places) < maxOptions {
			p.Places = append(p.Places, option{l.Key, fmt.Sprintf("%s (%s, %s free)", l.Key, words.Plural(l.UnitType), percent(free))})
		}
	}
	for _, domain := range s.domains {
		if domain.Key != experiment.EveryoneDomain {
			p.Domains = append(p.Domains, domain.Key)
		}
	}
	return p
}

func (v *visit) showForm(p *formPage) error {
	title, status := "New experiment", p.status()
	if p.Was != nil {
		title = "Edit " + p.Was.Title()
	}
	if p.Bias != "" {
		status = http.StatusUnprocessableEntity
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
	switch button := v.r.PostFormValue("do"); {
	case p.shape(button), p.share(button, v.posted("shared")):
	case button == "cross":
		p.cross()
	case button == "propose":
		err = p.propose(ctx, v)
	default:
		if p.crossIfMeant() {
			button = "preview"
		}
		var done string
		if done, err = p.carryOut(ctx, v, s, button); done != "" {
			return v.goTo(done)
		}
	}
	if err != nil {
		return err
	}
	return v.showForm(p)
}

// carryOut saves the form and returns where to go then, or leaves in p why not, or what it would do.
func (p *formPage) carryOut(ctx context.Context, v *visit, s surroundings, button string) (next string, err error) {
	def, layer := p.define(v, s)
	if p.any() {
		return "", nil
	}
	note := experiment.Note{Reason: p.Reason, AcceptBias: p.Was != nil && (p.AcceptBias || button == "insist"), DryRun: button != "save" && button != "insist"}
	var e client.Experiment
	done := "changed"
	switch {
	case button == "rerun" && p.Ran():
		note.DryRun, done = false, string(client.NewRun)
		e, err = p.rerun(ctx, v, def)
	case p.Was == nil:
		done = "created"
		fallthrough
	default:
		e, err = p.save(experiment.WithNote(ctx, note), v, def, layer, s)
	}
	if problem, ok := refused(err); ok && problem.Type == client.ProblemStaleETag && p.Was != nil {
		// What the form would do now, so that nothing has to be typed again.
		p.Version, note.DryRun = p.Was.Version, true
		p.General = append(p.General, "Somebody else has changed the experiment meanwhile. Nothing is saved yet: see below what this form would change now, as it may take back what they did.")
		e, err = p.save(experiment.WithNote(ctx, note), v, def, layer, s)
	}
	if problem, ok := mendable(err); ok {
		p.refuse(problem)
		return "", nil
	}
	switch {
	case err != nil:
	case note.DryRun:
		p.Preview = newPreview(p, def, e, *cmp.Or(layer, new(s.layer(def.Layer))), v.zone)
	case !p.any():
		next = Root + "experiments/" + url.PathEscape(e.Key) + "?done=" + done
	}
	return next, err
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

// crossIfMeant is cross for somebody who has named factors and left the treatments alone, or has added a
// factor since. It reports whether it has done so.
func (p *formPage) crossIfMeant() bool {
	factors, whole := p.factors(), true
	if _, err := experiment.Cross(factors); len(factors) == 0 || p.Ran() || err != nil {
		return false
	}
	for _, t := range p.treatments(problems{}) {
		for name, value := range t.Values {
			if !slices.ContainsFunc(factors, func(f experiment.Factor) bool { return f.Name == name && slices.Contains(f.Levels, value) }) {
				return false // it would be lost
			}
		}
		whole = whole && len(t.Values) == len(factors)
	}
	if whole && len(p.Treatments) > 0 {
		return false
	}
	p.cross()
	p.Notice = fmt.Sprintf("Each combination of the levels is a treatment now, %d in all. You may name and weigh them below.", len(p.Treatments))
	return true
}

// define returns what the form says, and the layer that it needs if that is not there yet.
func (p *formPage) define(v *visit, s surroundings) (experiment.Definition, *client.Layer) {
	var base experiment.Definition
	if p.Was != nil {
		base = p.Was.Definition
	}
	def, bad := p.definition(base, v.zone)
	p.Problems = bad
	if owners := v.owners(); len(owners) > 0 && !v.mayChange(def.Owner) {
		bad["owner"] = "You may make and change only the experiments of " + strings.Join(owners, " and ") + "."
	}
	if p.Was == nil && slices.ContainsFunc(s.all, func(e client.Experiment) bool { return e.Key == def.Key }) {
		bad["key"] = fmt.Sprintf("There is an experiment %s already: choose another name, or another key.", def.Key)
	}
	var layer *client.Layer
	if p.Layer == "" {
		l := ownLayer(client.Layer{Key: cmp.Or(def.Key, "new"), UnitType: keyFrom(p.UnitType), Domain: p.Domain}, s)
		if layer, def.Layer = &l, l.Key; l.UnitType == "" {
			bad["unit_type"] = "Say what is treated, such as user."
		}
	}
	p.allot(&def, base.Slots, freeIn(def.Layer, def.Key, s.all))
	if strings.TrimSpace(p.More) != "" {
		more, err := manifest.Extend(def, p.More)
		if at, ok := errors.AsType[manifest.Problem](err); ok {
			bad["more"] = lineText(at.Line, at.Field, at.Reason)
		} else if invalid, ok := errors.AsType[*experiment.InvalidError](err); ok { // in a field of the form, perhaps only beside the text
			p.complain(invalid.Field, invalid.Reason)
		} else if err != nil {
			bad["more"] = sentence(err.Error())
		} else {
			def = more
		}
	}
	for _, m := range def.Mistakes() {
		p.complain(m.Field, m.Reason)
	}
	if p.any() && def.Eligible != "" && def.Eligible != base.Eligible { // else the API tells
		if _, err := compileRule(def.Eligible); err != nil {
			p.complain("eligible", err.Error())
		}
	}
	return def, layer
}

// allot gives def the share that the form asks for.
func (p *formPage) allot(def *experiment.Definition, has, free []experiment.SlotRange) {
	bad := p.Problems
	switch want := slotsOf(bad.number("slots", p.Share)); {
	case bad["slots"] != "":
	case want < 1 && p.Was == nil && p.Share != "0" || want < 0 || want > experiment.SlotCount:
		bad["slots"] = "Must be between 0.01 and 100."
	case want > slotsIn(free) && want != slotsIn(has):
		bad["slots"] = fmt.Sprintf("Only %s of this layer is free: other experiments have the rest.", percent(share(free)))
	default:
		def.Slots = allot(has, free, want)
		for i, step := range def.Ramp {
			if step.Slots < 1 || step.Slots > want { // in percent, as the form has it
				bad[fmt.Sprintf("ramp[%d].slots", i)] = fmt.Sprintf("Must be between 0.01 and %s, the share of all who take part.", shareText(want))
			}
		}
	}
}

// compileRule compiles one that somebody has just written.
func compileRule(text string) (experiment.Rule, error) {
	if err := targeting.CheckLimits(text); err != nil {
		return nil, err
	}
	return targeting.Rules()(text)
}

// lineText tells a mistake in a text.
func lineText(line int, field, reason string) string {
	return sentence(fmt.Sprintf("line %d: %s", line, strings.TrimPrefix(field+": "+reason, ": ")))
}

// ownLayer returns a layer for an experiment that shares none: one that nobody uses, such as
// that of a try before, or a new one.
func ownLayer(want client.Layer, s surroundings) client.Layer {
	key := want.Key
	for n := 2; ; n++ {
		l := s.layer(want.Key)
		if l.Key == "" {
			return want
		}
		used := slices.ContainsFunc(s.all, func(e client.Experiment) bool { return e.Layer == l.Key })
		if !used && l.UnitType == want.UnitType && l.Domain == want.Domain {
			return l
		}
		want.Key = fmt.Sprintf("%.*s_%d", maxKey, key, n)
	}
}

// save creates or changes the experiment, or says what that would do.
func (p *formPage) save(ctx context.Context, v *visit, def experiment.Definition, layer *client.Layer, s surroundings) (client.Experiment, error) {
	dry := experiment.NoteOf(ctx).DryRun
	switch {
	case p.Was != nil:
		return v.api.ReviseExperiment(ctx, def, p.Version)
	case layer == nil:
	case !dry:
		if _, err := client.NewTargets(v.api).CreateLayer(ctx, experiment.Layer{Key: layer.Key, UnitType: layer.UnitType, Domain: layer.Domain}); err != nil {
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
