package experimentform

import (
	"context"
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// prefillFromFlag makes d an experiment on the flag, whose control gets the default value. It returns the notice for the form.
func (d *draft) prefillFromFlag(f experiment.FlagStatus) string {
	d.Name, d.Owner, d.UnitType = "Test of "+f.Key, f.Owner, f.UnitType
	tested := f.Default
	if i := slices.IndexFunc(f.Rules, func(r experiment.FlagRule) bool { return !r.IsExperiment() && r.Value != f.Default }); i >= 0 {
		tested = f.Rules[i].Value
	} else if on, isBoolean := f.Default.Any().(bool); isBoolean {
		tested = experiment.BoolValue(!on)
	}
	for i, value := range []experiment.Value{f.Default, tested} {
		d.Treatments[i].Values = forms.ValuesText(map[string]experiment.Value{f.Key: value})
	}
	return fmt.Sprintf("This experiment runs on the flag %s. Check the flag's value under the parameters of each treatment. "+
		"The experiment is placed below the flag's leading exclusions, so excluded units are not enrolled.", f.Key)
}

// placeOnFlag positions the new experiment e below the leading exclusions of a flag. It returns false if the user has to do that,
// because the API refuses the change or the change would discard a proposal.
func placeOnFlag(ctx context.Context, v *web.Visit, key string, e client.Experiment) bool {
	f, err := v.API.Flags().Get(ctx, key)
	if err != nil {
		return false
	}
	placed := f.PlaceExperiment(e.Key)
	if !slices.Contains(f.Experiments, e.Key) || placed.Rules[0].Experiment == e.Key { // Without a position, the experiment is first too.
		return true
	}
	if f.Proposal != nil {
		return false
	}
	stored, err := v.API.Flags().Put(experiment.WithNote(ctx, experiment.Note{Reason: "added the experiment " + e.Key}), placed, f.Version)
	return err == nil && stored.Proposal == nil
}
