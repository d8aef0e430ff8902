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

// offerFlags lists the flags that the viewer may test. A copy keeps the flags of its original.
func (p *formPage) offerFlags(ctx context.Context, v *web.Visit) error {
	query := v.Request.URL.Query()
	if query.Has("copy") {
		return nil
	}
	p.Flag = query.Get("flag")
	list, err := v.API.Flags().List(ctx, experiment.DefaultStaleDays)
	for _, f := range list.Flags {
		if f.Version != 0 && v.MayChange(f.Owner) {
			p.Flags = append(p.Flags, f.Key)
		}
	}
	return err
}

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
		"The experiment is placed below the flag's leading exclusions, so it does not enroll anyone whom they exclude.", f.Key)
}

// placeOnFlags gives the new experiment e a position in the flag from whose page it was added, or in all of its flags if it is a copy.
// It returns the key of a flag in which the user has to do that, or "".
func placeOnFlags(ctx context.Context, v *web.Visit, e client.Experiment) (unplaced string) {
	query := v.Request.URL.Query()
	if key := query.Get("flag"); key != "" {
		if !placeOnFlag(ctx, v, key, e, func(f experiment.FlagStatus) experiment.FlagDefinition { return f.PlaceExperiment(e.Key) }) {
			return key
		}
	} else if original := query.Get("copy"); original != "" {
		for _, key := range (&experiment.Experiment{Definition: e.Definition}).ListFlagNames() {
			if !placeOnFlag(ctx, v, key, e, func(f experiment.FlagStatus) experiment.FlagDefinition { return f.PlaceCopy(e.Key, original) }) {
				unplaced = key
			}
		}
	}
	return unplaced
}

// placeOnFlag saves the result of place. It returns false if the API refuses the change.
func placeOnFlag(ctx context.Context, v *web.Visit, key string, e client.Experiment, place func(experiment.FlagStatus) experiment.FlagDefinition) bool {
	f, err := v.API.Flags().Get(ctx, key)
	if err != nil {
		return web.IsNotFound(err) // The value is an ordinary parameter.
	}
	placed := place(f)
	isUnneeded := len(placed.Rules) == len(f.Rules) || placed.Rules[0].Experiment == e.Key // Without a position, the experiment is first too.
	if isUnneeded || f.Version == 0 || !slices.Contains(f.Experiments, e.Key) {
		return true
	}
	stored, err := v.API.Flags().Put(experiment.WithNote(ctx, experiment.Note{Reason: "added the experiment " + e.Key}), placed, f.Version)
	return err == nil && stored.Version != f.Version
}
