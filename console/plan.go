package console

import (
	"context"
	"maps"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
)

// launchPlan is everything that goes live with a version of an experiment, for its approver and for the start page.
type launchPlan struct {
	experiment.Definition

	Units   string // the plural of the unit type
	Share   string // the share of all units that the experiment enrolls now, or at the first step of its ramp
	Traffic traffic
	Arms    []plannedTreatment
	Summary *launchSummary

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

// loadLaunchPlan returns the plan of d, with the given summary of its metrics.
func loadLaunchPlan(ctx context.Context, v *visit, d experiment.Definition, summary *launchSummary) (*launchPlan, error) {
	layer, domains, err := layerAndDomains(ctx, v, d.Layer)
	if err != nil {
		return nil, err
	}
	traffic := trafficOf(layer, domains)
	p := &launchPlan{Definition: d, Units: words.Plural(layer.UnitType), Share: traffic.At(d, v.c.Now()), Traffic: traffic, Summary: summary}
	weights := 0
	for _, t := range d.Treatments {
		weights += t.Weight
	}
	for _, t := range d.Treatments {
		arm := plannedTreatment{Treatment: t, Share: percent(float64(t.Weight) / float64(weights))}
		for _, name := range slices.Sorted(maps.Keys(t.Values)) {
			arm.Parameters = append(arm.Parameters, name+" = "+valueText(t.Values[name]))
		}
		p.Arms = append(p.Arms, arm)
	}
	flags, err := fetchExperimentFlags(ctx, v.api, client.Experiment{Definition: d})
	for _, f := range flags {
		for _, r := range f.ListExclusions(d.Key) {
			p.Exclusions = append(p.Exclusions, plannedExclusion{r, f.Key})
		}
	}
	return p, err
}

func layerAndDomains(ctx context.Context, v *visit, key string) (client.Layer, []experiment.Domain, error) {
	layer, err := v.api.Layer(ctx, key)
	if err != nil {
		return layer, nil, err
	}
	domains, err := v.api.Targets().Domains(ctx)
	return layer, domains, err
}
