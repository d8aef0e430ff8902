package experiment_test

import (
	"errors"
	"math"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

func plannedDefinition(units int64, followUpHours *float64) experiment.Definition {
	return experiment.Definition{
		Key: "button", Layer: "page", PlannedUnits: units, FollowUpHours: followUpHours,
		Treatments: []experiment.Treatment{{Key: "a", Control: true, Weight: 1}, {No: 1, Key: "b", Weight: 1}},
	}
}

func TestDefinition_followUp(t *testing.T) {
	t.Parallel()
	for hours, want := range map[*float64]time.Duration{nil: 24 * time.Hour, new(0.0): 0, new(1.5): 90 * time.Minute} {
		d := plannedDefinition(1000, hours)
		if err := d.Validate(); err != nil || d.FollowUp() != want {
			t.Errorf("FollowUp() = %v, want %v; Validate() = %v", d.FollowUp(), want, err)
		}
	}
	for name, d := range map[string]experiment.Definition{
		"no plan":  plannedDefinition(0, new(1.0)),
		"negative": plannedDefinition(1000, new(-1.0)),
		"NaN":      plannedDefinition(1000, new(math.NaN())),
		"too long": plannedDefinition(1000, new(1e9)),
	} {
		if bad, ok := errors.AsType[*experiment.InvalidError](d.Validate()); !ok || bad.Field != "follow_up_hours" {
			t.Errorf("%s: Validate() = %v", name, d.Validate())
		}
	}
}

// Choosing the follow-up period after seeing results would bias them. Writing out the default does not.
func TestChanges_followUp(t *testing.T) {
	t.Parallel()
	old := &experiment.Experiment{Definition: plannedDefinition(1000, nil)}
	for hours, refused := range map[float64]bool{24: false, 0: true, 48: true} {
		changes := experiment.Changes(old, &experiment.Experiment{Definition: plannedDefinition(1000, &hours)}, 10)
		if err := experiment.CheckBias(changes, 10); len(changes) != 1 || (err != nil) != refused {
			t.Errorf("%v hours: changes %v, error %v", hours, changes, err)
		}
	}
}
