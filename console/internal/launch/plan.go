package launch

import (
	"context"
	"maps"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// Plan is everything that goes live with a version of an experiment, for its approver and for the start page.
type Plan struct {
	experiment.Definition

	UnitType string
	Share    string // the share of all units that the experiment enrolls now, or at the first step of its ramp
	Traffic  Traffic
	Arms     []plannedTreatment
	Summary  *Summary

	Flags      ExperimentFlags
	Exclusions []plannedExclusion
}

// plannedExclusion is a rule above the experiment's position in a flag.
type plannedExclusion struct {
	experiment.ListedRule

	Flag string
}

// plannedTreatment is a treatment with its share of the enrolled units.
type plannedTreatment struct {
	experiment.Treatment

	Share      string
	Parameters []string // each has the form "name = value"
}

// LoadPlan returns the plan of d, with the given summary of its metrics.
func LoadPlan(ctx context.Context, v *web.Visit, d experiment.Definition, summary *Summary) (*Plan, error) {
	layer, domains, err := LayerAndDomains(ctx, v, d.Layer)
	if err != nil {
		return nil, err
	}
	traffic := TrafficOf(layer, domains)
	p := &Plan{Definition: d, UnitType: layer.UnitType, Share: traffic.At(d, v.Server.Now()), Traffic: traffic, Summary: summary}
	weights := 0
	for _, t := range d.Treatments {
		weights += t.Weight
	}
	for _, t := range d.Treatments {
		arm := plannedTreatment{Treatment: t, Share: display.Percent(float64(t.Weight) / float64(weights))}
		for _, name := range slices.Sorted(maps.Keys(t.Values)) {
			arm.Parameters = append(arm.Parameters, name+" = "+forms.ValueText(t.Values[name]))
		}
		p.Arms = append(p.Arms, arm)
	}
	p.Flags, err = FetchExperimentFlags(ctx, v.API, client.Experiment{Definition: d})
	for _, f := range p.Flags {
		for _, r := range f.ListExclusions(d.Key) {
			p.Exclusions = append(p.Exclusions, plannedExclusion{r, f.Key})
		}
	}
	return p, err
}

// LayerAndDomains fetches the layer with the given key, and all domains.
func LayerAndDomains(ctx context.Context, v *web.Visit, key string) (client.Layer, []experiment.Domain, error) {
	layer, err := v.API.Layer(ctx, key)
	if err != nil {
		return layer, nil, err
	}
	domains, err := v.API.Targets().Domains(ctx)
	return layer, domains, err
}
