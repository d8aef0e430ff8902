package manifest

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// Step is one change that brings the cluster closer to the declared state.
type Step struct {
	What     string   `json:"what"`               // describes the step, such as "change experiment button"
	Changes  []string `json:"changes,omitempty"`  // one line for each field that is added (+), changed (~) or removed (-)
	Warnings []string `json:"warnings,omitempty"` // from the cluster's dry run, if the dry run succeeded

	Impact experiment.Impact `json:"impact,omitzero"` // the effect on feature flags, from that dry run, which does not see earlier steps

	needs []string // dependencies, such as "layer page"; a bare kind, such as "segment ", matches all objects of that kind
	apply func(ctx context.Context) (warnings []string, err error)
}

// Plan compares the declared objects with the cluster and returns the steps that reconcile them. Objects that are not
// declared are left unchanged. Plan returns an error if it can determine in advance that the cluster would refuse a
// step.
func Plan(ctx context.Context, c *client.Client, want Set) ([]Step, error) {
	p := planner{c: c, targets: c.Targets()}
	for _, part := range []func(context.Context, Set) error{p.planDomains, p.planSegments, p.planLayers, p.planMetrics, p.planFlags, p.planExperiments} {
		if err := part(ctx, want); err != nil {
			return nil, err
		}
	}
	return p.steps, p.dryRun(ctx)
}

// Take applies the step and returns the cluster's warnings.
func (s Step) Take(ctx context.Context) (warnings []string, err error) { return s.apply(ctx) }

// planner collects the steps of a Plan. In its methods, want is the declared state and have is the cluster's current state.
type planner struct {
	c         *client.Client
	targets   client.Targets
	steps     []Step
	shared    []experiment.SharedMetric // the shared metrics after all steps
	conflicts map[string][]string       // parameter conflicts after all steps, by "experiment KEY"
}

func (p *planner) planDomains(ctx context.Context, want Set) error {
	if len(want.Domains) == 0 {
		return nil
	}
	have, err := p.targets.Domains(ctx)
	if err != nil {
		return err
	}
	byKey := map[string]experiment.Domain{}
	for _, d := range have {
		byKey[d.Key] = d
	}
	for _, d := range orderDomains(want.Domains, byKey) {
		old, exists := byKey[d.Key]
		d.Version, d.CreatedAt, d.UpdatedAt = old.Version, old.CreatedAt, old.UpdatedAt
		p.addPutStep("domain "+d.Key, exists, old, d, []string{"domain "}, func(ctx context.Context) ([]string, error) {
			_, err := p.targets.PutDomain(ctx, d, old.Version)
			return nil, err
		})
	}
	return nil
}

func (p *planner) planSegments(ctx context.Context, want Set) error {
	if len(want.Segments) == 0 {
		return nil
	}
	have, err := p.targets.Segments(ctx)
	if err != nil {
		return err
	}
	for _, g := range want.Segments {
		i := slices.IndexFunc(have, func(o experiment.Segment) bool { return o.Key == g.Key })
		var old experiment.Segment
		if i >= 0 {
			old = have[i]
		}
		g.Version, g.CreatedAt, g.UpdatedAt, g.Listed = old.Version, old.CreatedAt, old.UpdatedAt, old.Listed
		p.addPutStep("segment "+g.Key, i >= 0, old, g, []string{"segment "}, func(ctx context.Context) ([]string, error) {
			_, err := p.targets.PutSegment(ctx, g, old.Version)
			return nil, err
		})
	}
	return nil
}

func (p *planner) planLayers(ctx context.Context, want Set) error {
	if len(want.Layers) == 0 {
		return nil
	}
	have, err := p.c.Layers(ctx)
	if err != nil {
		return err
	}
	for _, l := range want.Layers {
		i := slices.IndexFunc(have, func(o client.Layer) bool { return o.Key == l.Key })
		switch {
		case i < 0:
			p.addPutStep("layer "+l.Key, false, nil, l, []string{"domain " + l.Domain}, func(ctx context.Context) ([]string, error) {
				_, err := p.targets.CreateLayer(ctx, l)
				return nil, err
			})
		case have[i].UnitType != l.UnitType || have[i].Domain != l.Domain:
			return fmt.Errorf("layer %s already exists with unit type %q and domain %q, and a layer cannot be changed: use another key for the new layer",
				l.Key, have[i].UnitType, have[i].Domain)
		}
	}
	return nil
}

func (p *planner) planExperiments(ctx context.Context, want Set) error {
	if len(want.Experiments) == 0 {
		return nil
	}
	have, err := p.c.Experiments(ctx, "")
	if err != nil {
		return err
	}
	byKey := map[string]client.Experiment{}
	for _, e := range have {
		byKey[e.Key] = e
	}
	want.Experiments = orderExperiments(want.Experiments, byKey)
	if err := p.checkLayersAndSlots(ctx, have, want); err != nil {
		return err
	}
	for _, e := range want.Experiments {
		old, exists := byKey[e.Key]
		state := old.State
		if !exists {
			state = experiment.StateDraft
		}
		send, stored := p.buildRevision(old, e.Definition)
		p.addPutStep("experiment "+e.Key, exists, old.Definition, stored, dependenciesOf(e.Definition), func(ctx context.Context) ([]string, error) {
			if exists {
				revised, err := p.c.ReviseExperiment(ctx, send, old.Version)
				return revised.Warnings, err
			}
			created, err := p.c.CreateExperiment(withoutAcceptBias(ctx), e.Definition)
			return created.Warnings, err
		})
		if e.State == "" || e.State == state {
			continue
		}
		transitions, err := transitionsBetween(state, e.State)
		if err != nil {
			return fmt.Errorf("experiment %s: %w", e.Key, err)
		}
		for _, step := range transitions {
			p.steps = append(p.steps, Step{
				What:  string(step) + " experiment " + e.Key,
				needs: append(dependenciesOf(e.Definition), "experiment "+e.Key),
				apply: func(ctx context.Context) ([]string, error) {
					moved, err := p.c.MoveExperiment(withoutAcceptBias(ctx), e.Key, step, 0)
					return moved.Warnings, err
				},
			})
		}
	}
	return nil
}

// withoutAcceptBias returns ctx without the AcceptBias flag, for changes that cannot bias results. Their routes reject
// the flag.
func withoutAcceptBias(ctx context.Context) context.Context {
	note := experiment.NoteOf(ctx)
	note.AcceptBias = false
	return experiment.WithNote(ctx, note)
}

// transitionsBetween returns the steps that move an experiment from one state to another.
func transitionsBetween(from, to experiment.State) ([]client.Step, error) {
	type transition struct{ from, to experiment.State }
	steps := map[transition][]client.Step{
		{experiment.StateDraft, experiment.StateRunning}:    {client.Start},
		{experiment.StateDraft, experiment.StatePaused}:     {client.Start, client.Pause},
		{experiment.StateDraft, experiment.StateArchived}:   {client.Archive},
		{experiment.StateRunning, experiment.StatePaused}:   {client.Pause},
		{experiment.StateRunning, experiment.StateStopped}:  {client.Stop},
		{experiment.StateRunning, experiment.StateArchived}: {client.Stop, client.Archive},
		{experiment.StatePaused, experiment.StateRunning}:   {client.Resume},
		{experiment.StatePaused, experiment.StateStopped}:   {client.Stop},
		{experiment.StatePaused, experiment.StateArchived}:  {client.Stop, client.Archive},
		{experiment.StateStopped, experiment.StateArchived}: {client.Archive},
	}
	found, ok := steps[transition{from, to}]
	if !ok {
		return nil, &experiment.TransitionError{From: from, To: to}
	}
	return found, nil
}

// addPutStep adds a step that creates or updates an object, unless the object already matches want. name has the form
// "KIND KEY". old is the object in the cluster, if exists is true. needs and apply become the fields of the Step.
func (p *planner) addPutStep(name string, exists bool, old, want any, needs []string, apply func(context.Context) ([]string, error)) {
	step := Step{What: "create " + name, needs: needs, apply: apply}
	if exists {
		step.What, step.Changes = "change "+name, differences(old, want)
		if len(step.Changes) == 0 {
			return
		}
	}
	p.steps = append(p.steps, step)
}

// differences compares the JSON forms of a and b, and returns one line for each field that differs.
func differences(a, b any) []string {
	before, after := map[string]string{}, map[string]string{}
	flatten("", toJSONValue(a), before)
	flatten("", toJSONValue(b), after)
	var out []string
	for _, path := range slices.Sorted(maps.Keys(after)) {
		switch old, ok := before[path]; {
		case !ok:
			out = append(out, fmt.Sprintf("+ %s: %s", path, after[path]))
		case old != after[path]:
			out = append(out, fmt.Sprintf("~ %s: %s → %s", path, old, after[path]))
		}
	}
	for _, path := range slices.Sorted(maps.Keys(before)) {
		if _, ok := after[path]; !ok {
			out = append(out, fmt.Sprintf("- %s: %s", path, before[path]))
		}
	}
	return out
}

func toJSONValue(v any) any {
	text, err := json.Marshal(v)
	if err != nil {
		return nil
	}
	dec := json.NewDecoder(strings.NewReader(string(text)))
	dec.UseNumber()
	var out any
	_ = dec.Decode(&out) // the text was just encoded
	return out
}

// flatten stores each scalar value of v in into, under its path. List elements are named by their key if they have one,
// so that an insertion does not make all later elements differ. A JSON value is stored whole, because its order and its empty
// parts matter.
func flatten(path string, v any, into map[string]string) {
	if valuePath.MatchString(path) {
		into[path] = encodeForTerminal(v)
		return
	}
	switch x := v.(type) {
	case map[string]any:
		for name, part := range x {
			flatten(strings.TrimPrefix(path+"."+name, "."), part, into)
		}
	case []any:
		for i, part := range x {
			name := fmt.Sprint(i)
			if fields, ok := part.(map[string]any); ok && fields["key"] != nil && !strings.HasSuffix(path, ".levels") {
				name = fmt.Sprint(fields["key"])
			}
			flatten(path+"["+name+"]", part, into)
		}
	default:
		into[path] = encodeForTerminal(x)
	}
}

// valuePath matches the paths of the values of flags, parameters and factors.
var valuePath = regexp.MustCompile(`^(default|rules\[\d+]\.value|(treatments\[[^]]+]\.)?values\..+|factors\[\d+]\.levels\[\d+])$`)

func encodeForTerminal(v any) string {
	var b strings.Builder
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(v) // a decoded JSON value can always be encoded
	return strings.TrimSpace(b.String())
}
