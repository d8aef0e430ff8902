// Package targetform has the parts that the pages of flags, segments, domains and shared metrics share: saving after a
// preview, the version history, and restoring an earlier version.
package targetform

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/xpd-platform/xpd/console/internal/changeview"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/inventory"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// State holds the state that is common to the forms for domains, segments and shared metrics.
type State struct {
	forms.Errors
	targetHistory

	New     bool                 // the form creates an object instead of editing one
	Version int64                // the version being edited
	Reason  string               // the reason for the change, which the history shows
	Preview *changeview.Preview  // the effect of saving, after a dry run
	Users   inventory.Dependents // the experiments that use the object
	Usage   experiment.Usage     // everything that uses a domain or a segment

	Impact experiment.Impact // the impact of the last call of SaveIfPreviewed
}

// NewState returns the form's state for a request. The form creates an object if the URL has no key.
func NewState(v *web.Visit) State {
	return State{Errors: forms.NewErrors(), New: v.Request.PathValue("key") == "", Version: web.VersionOf(v.Request), Reason: v.Posted("reason")}
}

// SaveIfPreviewed is ApplyIfPreviewed with the form's reason and save button.
func (f *State) SaveIfPreviewed(ctx context.Context, v *web.Visit, call web.PreviewedCall) (saved bool, _ error) {
	return v.ApplyIfPreviewed(ctx, experiment.Note{Reason: f.Reason, Impact: &f.Impact}, v.Posted("do") == "save", call)
}

// AddImpact adds the flags that the dry run affects to the preview.
func (f *State) AddImpact(v *web.Visit) {
	f.Preview.Impact = changeview.DescribeImpactIfRelevant(v, f.Impact, len(f.Usage.Flags) > 0)
	f.Preview.Changes = f.Preview.Impact.CorrectEffects(f.Preview.Changes)
}

// NewKey derives the key for a new object. It records an error if the key is empty or taken, because saving would
// overwrite the existing object.
func (f *State) NewKey(field, typed string, taken func(key string) bool) string {
	key := forms.KeyFrom(typed)
	switch {
	case key == "":
		f.Problems[field] = "Enter a name that contains Latin letters or digits."
	case taken(key):
		f.Problems[field] = fmt.Sprintf("The key %s already exists. Enter another name.", key)
	}
	return key
}

// SetPreview sets the description of what saving would do.
func (f *State) SetPreview(text string, changes []experiment.Change) {
	f.Preview = &changeview.Preview{Text: text}
	if f.New {
		return
	}
	if len(changes) == 0 {
		f.Preview.Text = "There are no changes to save."
	}
	if len(f.Users.ListLiveKeys()) == 0 {
		for i, c := range changes { // no experiment is running or paused, so no result can be biased
			if c.Effect == experiment.EffectBias {
				changes[i].Effect, changes[i].Why = experiment.EffectNewUnits, ""
			}
		}
	}
	var decoded []experiment.Change // NewChanges expects values as decoded from JSON
	if text, err := json.Marshal(changes); err == nil && json.Unmarshal(text, &decoded) == nil {
		f.Preview.Changes, f.Preview.Biased = changeview.NewChanges(decoded), len(experiment.Biased(decoded)) > 0
	}
}
