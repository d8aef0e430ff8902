package console

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/xpd-platform/xpd/experiment"
)

// targetForm holds the state that is common to the forms for domains, segments and shared metrics.
type targetForm struct {
	formErrors
	targetHistory

	New     bool             // the form creates an object instead of editing one
	Version int64            // the version being edited
	Reason  string           // the reason for the change, which the history shows
	Preview *preview         // the effect of saving, after a dry run
	Users   dependents       // the experiments that use the object
	Usage   experiment.Usage // everything that uses a domain or a segment

	impact experiment.Impact // the impact of the last call of saveIfPreviewed
}

func newTargetForm(v *visit) targetForm {
	return targetForm{formErrors: newFormErrors(), New: v.r.PathValue("key") == "", Version: versionOf(v.r), Reason: v.posted("reason")}
}

// saveIfPreviewed is applyIfPreviewed with the form's reason and save button.
func (f *targetForm) saveIfPreviewed(ctx context.Context, v *visit, call previewedCall) (saved bool, _ error) {
	return v.applyIfPreviewed(ctx, experiment.Note{Reason: f.Reason, Impact: &f.impact}, v.posted("do") == "save", call)
}

// addImpact adds the flags that the dry run affects to the preview.
func (f *targetForm) addImpact(v *visit) {
	f.Preview.Impact = describeImpactIfRelevant(v, f.impact, len(f.Usage.Flags) > 0)
	f.Preview.Changes = f.Preview.Impact.correctEffects(f.Preview.Changes)
}

// newKey derives the key for a new object. It records an error if the key is empty or taken, because saving would
// overwrite the existing object.
func (f *targetForm) newKey(field, typed string, taken func(key string) bool) string {
	key := keyFrom(typed)
	switch {
	case key == "":
		f.Problems[field] = "Enter a name that contains Latin letters or digits."
	case taken(key):
		f.Problems[field] = fmt.Sprintf("The key %s already exists. Enter another name.", key)
	}
	return key
}

// setPreview sets the description of what saving would do.
func (f *targetForm) setPreview(text string, changes []experiment.Change) {
	f.Preview = &preview{Text: text}
	if f.New {
		return
	}
	if len(changes) == 0 {
		f.Preview.Text = "There are no changes to save."
	}
	if len(f.Users.listLiveKeys()) == 0 {
		for i, c := range changes { // no experiment is running or paused, so no result can be biased
			if c.Effect == experiment.EffectBias {
				changes[i].Effect, changes[i].Why = experiment.EffectNewUnits, ""
			}
		}
	}
	var decoded []experiment.Change // newChanges expects values as decoded from JSON
	if text, err := json.Marshal(changes); err == nil && json.Unmarshal(text, &decoded) == nil {
		f.Preview.Changes, f.Preview.Biased = newChanges(decoded), len(experiment.Biased(decoded)) > 0
	}
}
