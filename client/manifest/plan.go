package manifest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/applyplan"
)

// Step is one change that brings the cluster closer to the declared state.
type Step struct {
	What     string   `json:"what"`               // describes the step, such as "change experiment button"
	Changes  []string `json:"changes,omitempty"`  // one line for each field that is added (+), changed (~) or removed (-)
	Warnings []string `json:"warnings,omitempty"` // from the cluster's dry run, if the dry run succeeded

	Impact experiment.Impact `json:"impact,omitzero"` // the effect on feature flags, from that dry run, which does not see earlier steps

	planned applyplan.Step
	client  *client.Client
}

// Plan compares the declared objects with the cluster and returns the steps that reconcile them. Objects that are not
// declared are left unchanged. Plan returns an error if it can determine in advance that the cluster would refuse a
// step.
//
// Plan and Apply send one request for each step, and merge nothing. Only a cluster of release 0.5 or earlier needs that; see Preview.
func Plan(ctx context.Context, c *client.Client, want Set) ([]Step, error) {
	have, err := fetchCluster(ctx, c, want)
	if err != nil {
		return nil, err
	}
	set := want.encode()
	placed, newLayers, err := applyplan.PlaceExperiments(have, set)
	if err != nil {
		return nil, err
	}
	set.Experiments, set.Layers = placed, append(set.Layers, newLayers...)
	planned, err := applyplan.Plan(have, set)
	if err != nil {
		return nil, err
	}
	var steps []Step
	for _, step := range planned {
		steps = append(steps, Step{What: step.What(), Changes: step.Changes, planned: step, client: c})
	}
	return steps, dryRun(ctx, steps)
}

func (s Set) encode() wire.DefinitionSet {
	out := wire.DefinitionSet{Domains: s.Domains, Segments: s.Segments, Metrics: s.Metrics, Flags: s.Flags}
	for _, l := range s.Layers {
		out.Layers = append(out.Layers, wire.LayerDefinition{Key: l.Key, UnitType: l.UnitType, Domain: l.Domain})
	}
	for _, e := range s.Experiments {
		out.Experiments = append(out.Experiments, wire.DeclaredExperiment(e))
	}
	return out
}

// fetchCluster reads only the kinds of definitions that want needs, because an older cluster lacks some routes.
func fetchCluster(ctx context.Context, c *client.Client, want Set) (have applyplan.Cluster, err error) {
	if len(want.Domains) > 0 {
		have.Domains, err = c.Targets().Domains(ctx)
	}
	if err == nil && len(want.Segments) > 0 {
		have.Segments, err = c.Targets().Segments(ctx)
	}
	if err == nil && len(want.Layers)+len(want.Experiments) > 0 {
		var layers []client.Layer
		layers, err = c.Layers(ctx)
		for _, l := range layers {
			have.Layers = append(have.Layers, experiment.Layer{Key: l.Key, UnitType: l.UnitType, Domain: l.Domain})
		}
	}
	if err == nil && len(want.Metrics)+len(want.Experiments) > 0 {
		have.Metrics, err = c.SharedMetrics().List(ctx)
		if p, ok := errors.AsType[*client.Problem](err); ok && p.Status == http.StatusNotFound && len(want.Metrics) == 0 {
			err = nil
		}
	}
	if err == nil {
		have.Flags, err = fetchFlags(ctx, c, want)
	}
	if err == nil && len(want.Experiments) > 0 {
		have.Experiments, err = fetchExperiments(ctx, c)
	}
	return have, err
}

// fetchFlags returns the flags if want declares flags, or has an experiment whose own layer may take the unit type of a flag.
func fetchFlags(ctx context.Context, c *client.Client, want Set) ([]experiment.FlagStatus, error) {
	if len(want.Flags) == 0 && !slices.ContainsFunc(want.Experiments, func(e Experiment) bool { return e.Layer == "" }) {
		return nil, nil
	}
	list, err := c.Flags().List(ctx, experiment.DefaultStaleDays)
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Status == http.StatusNotFound && len(want.Flags) == 0 {
		return nil, nil
	}
	return list.Flags, err
}

func fetchExperiments(ctx context.Context, c *client.Client) (experiments []experiment.Experiment, _ error) {
	found, err := c.Experiments(ctx, "")
	for _, e := range found {
		converted := experiment.Experiment{Definition: e.Definition, State: e.State, Version: e.Version}
		if e.Run != nil {
			converted.Run = &experiment.Run{}
		}
		experiments = append(experiments, converted)
	}
	return experiments, err
}

// Take applies the step and returns the cluster's warnings.
func (s Step) Take(ctx context.Context) (warnings []string, err error) {
	c, version := s.client, s.planned.Version
	var e client.Experiment
	switch write := s.planned.Write.(type) {
	case experiment.Domain:
		_, err = c.Targets().PutDomain(ctx, write, version)
	case experiment.Segment:
		_, err = c.Targets().PutSegment(ctx, write, version)
	case experiment.Layer:
		_, err = c.Targets().CreateLayer(ctx, write)
	case experiment.SharedMetric:
		_, err = c.SharedMetrics().Put(ctx, write, version)
	case experiment.FlagDefinition:
		f, err := c.Flags().Put(ctx, write, version)
		return f.Warnings, err
	case experiment.Definition:
		if version == 0 {
			e, err = c.CreateExperiment(withoutAcceptBias(ctx), write)
		} else {
			e, err = c.ReviseExperiment(ctx, write, version)
		}
	case experiment.Transition:
		e, err = c.MoveExperiment(withoutAcceptBias(ctx), s.planned.Key, client.Step(write.Name), 0)
	default:
		err = fmt.Errorf("the step %q is not from a plan", s.What)
	}
	return e.Warnings, err
}

// withoutAcceptBias returns ctx without the AcceptBias flag, for changes that cannot bias results. Their routes reject
// the flag.
func withoutAcceptBias(ctx context.Context) context.Context {
	note := experiment.NoteOf(ctx)
	note.AcceptBias = false
	return experiment.WithNote(ctx, note)
}
