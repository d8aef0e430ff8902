package console

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// users are the experiments that depend on something.
type users []client.Experiment

// maxUsers bounds those that a page names.
const maxUsers = 20

// usersAmong returns those of all that are not archived and use something, the live ones first.
func usersAmong(all []client.Experiment, uses func(client.Experiment) bool) users {
	var live, others users
	for _, e := range all {
		switch {
		case e.State == experiment.StateArchived || !uses(e):
		case e.State.Live():
			live = append(live, e)
		default:
			others = append(others, e)
		}
	}
	return slices.Concat(live, others)
}

// First returns those that are named.
func (u users) First() users { return u[:min(len(u), maxUsers)] }

// Others is how many are not.
func (u users) Others() int { return max(0, len(u)-maxUsers) }

// targetForm is what the forms about domains, segments and shared metrics have in common.
type targetForm struct {
	mistakes

	New     bool
	Version int64
	Reason  string
	Preview *preview
	Users   users
	History []targetVersion
}

// targetVersion is one change in the history of a domain or a segment.
type targetVersion struct {
	Version        int64
	At             time.Time
	Author, Reason string
	Changes        []change
}

func newTargetForm(v *visit) targetForm {
	return targetForm{mistakes: newMistakes(), New: v.r.PathValue("key") == "", Version: versionOf(v.r), Reason: v.posted("reason")}
}

func (v *visit) posts() bool { return v.r.Method == http.MethodPost }

// noted returns ctx for what the form asks: to save, or else to see what that would do.
func (f *targetForm) noted(ctx context.Context, v *visit) context.Context {
	return experiment.WithNote(ctx, experiment.Note{Reason: f.Reason, DryRun: v.posted("do") != "save"})
}

// freeKey makes the key of something new, and minds one that is taken: to save would replace that one.
func (f *targetForm) freeKey(field, typed string, taken func(key string) bool) string {
	key := keyFrom(typed)
	switch {
	case key == "":
		f.Problems[field] = "Give it a name with Latin letters or digits."
	case taken(key):
		f.Problems[field] = fmt.Sprintf("There is one called %s already: choose another name.", key)
	}
	return key
}

// foresee says what saving would do.
func (f *targetForm) foresee(text string, changes []experiment.Change) {
	f.Preview = &preview{Text: text}
	if f.New {
		return
	}
	if len(changes) == 0 {
		f.Preview.Text = "This is as it was: there is nothing to save."
	}
	if !slices.ContainsFunc(f.Users, func(e client.Experiment) bool { return e.State.Live() }) {
		for i, c := range changes { // there is no result to bias
			if c.Effect == experiment.EffectBias {
				changes[i].Effect, changes[i].Why = experiment.EffectNewUnits, ""
			}
		}
	}
	var sent []experiment.Change // as the API would have answered them, which is how they are put into words
	if text, err := json.Marshal(changes); err == nil && json.Unmarshal(text, &sent) == nil {
		f.Preview.Changes, f.Preview.Biased = newChanges(sent), len(experiment.Biased(sent)) > 0
	}
}

// recall reads the latest versions.
func (f *targetForm) recall(ctx context.Context, v *visit, kind experiment.TargetKind, key string) error {
	const most = 30
	all, err := client.NewTargets(v.api).Versions(ctx, kind, key)
	for _, one := range all[:min(len(all), most)] {
		f.History = append(f.History, targetVersion{one.Version, one.At, one.Author, one.Reason, newChanges(one.Changes)})
	}
	return err
}
