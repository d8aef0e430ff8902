package experiment_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
)

func TestSnapshot_Flag(t *testing.T) {
	t.Parallel()
	set := func(key, layer string, state experiment.State, names ...string) experiment.Experiment {
		e := experiment.Experiment{State: state, Run: &experiment.Run{}}
		e.Key, e.Layer = key, layer
		for _, name := range names {
			e.Treatments = append(e.Treatments, experiment.Treatment{Key: name, Values: map[string]experiment.Value{name: experiment.BoolValue(true)}})
		}
		return e
	}
	s, err := experiment.Definitions{
		Layers: []experiment.Layer{{ID: 2, Key: "a", UnitType: "device"}, {ID: 1, Key: "z", UnitType: "user"}},
		Experiments: []experiment.Experiment{
			set("one", "z", experiment.StateRunning, "colour", "two"),
			set("two", "a", experiment.StateDraft, "colour", "later", "banner"),
			set("old", "z", experiment.StateArchived, "colour", "ancient"),
		},
		Domains: []experiment.Domain{{Key: experiment.EveryoneDomain, Values: map[string]experiment.Value{"banner": experiment.BoolValue(true)}}},
	}.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	type deciders = map[string][]string
	want := []experiment.Flag{
		{Key: "banner", Deciders: deciders{"user": nil, "device": {"two"}}},
		{Key: "colour", Deciders: deciders{"user": {"one"}, "device": {"two"}}},
		{Key: "later", Draft: true, Deciders: deciders{"device": {"two"}}},
		{Key: "one", Experiment: true, Deciders: deciders{"user": {"one"}}},
		{Key: "two", Experiment: true, Draft: true, Deciders: deciders{"device": {"two"}}}, // The experiment takes precedence over the value with the same name.
	}
	if diff := cmp.Diff(want, s.Flags()); diff != "" || s.DomainUnits() != "user" {
		t.Errorf("Flags() with domains by %s (-want +got):\n%s", s.DomainUnits(), diff)
	}
	for key, known := range map[string]bool{"old": true, "ancient": true, "colour": true, "nope": false, "": false} {
		if f, ok := s.Flag(key); ok != known || f.Key != key && known {
			t.Errorf("Flag(%q) = %+v, %t, want %t", key, f, ok, known)
		}
	}
}
