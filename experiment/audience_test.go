package experiment_test

import (
	"maps"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
)

// Shipping to the tested audience reaches exactly the units that the experiment would have enrolled with all slots.
// Every other unit keeps its reason.
func TestDecide_shippedToTheTestedAudience(t *testing.T) {
	t.Parallel()
	d := experiment.Definitions{
		Domains: []experiment.Domain{
			{Key: experiment.EveryoneDomain, Salt: []byte("e")},
			{Key: "half", Parent: experiment.EveryoneDomain, Slots: []experiment.SlotRange{{From: 0, To: 5000}}, HoldoutSalt: []byte("h"), Holdout: 2000, Withhold: true},
		},
		Layers:   []experiment.Layer{{ID: 1, Key: "page", UnitType: "user", Domain: "half", Salt: []byte("1")}, {ID: 2, Key: "cart", UnitType: "user", Salt: []byte("2")}},
		Segments: []experiment.Segment{{Key: "germans", Rule: "german"}},
	}
	parent, e := runningExperiment(1, "parent", "cart", 0, experiment.SlotCount), runningExperiment(2, "button", "page", 0, experiment.SlotCount)
	e.Eligible, e.Requires = "segment:germans", []experiment.Requirement{{Experiment: "parent", Treatments: []string{"green"}}}
	d.Experiments = []experiment.Experiment{parent, e}
	tested := buildSnapshot(t, d)
	e.State, e.Outcome, e.Slots = experiment.StateStopped, experiment.Outcome{Ship: "green", TestedAudience: true}, []experiment.SlotRange{{From: 0, To: 1}}
	d.Experiments = []experiment.Experiment{parent, e}
	shipped := buildSnapshot(t, d)

	seen := make(map[experiment.Reason]bool)
	for i := range 600 {
		q := experiment.Question{Unit: unit(i), Experiments: []string{"button"}, Attributes: []map[string]any{nil, {"german": true}, {"german": false}}[i%3]}
		before, _ := tested.Decide(q, experiment.Known{}, epoch)
		after, _ := shipped.Decide(q, experiment.Known{}, epoch)
		want := before[0].Reason
		if want == experiment.ReasonAssigned {
			want = experiment.ReasonShipped
		}
		if seen[want] = true; after[0].Reason != want || (after[0].Treatment == "green") != (want == experiment.ReasonShipped) {
			t.Fatalf("unit %d gets %+v, want the reason %s", i, after[0], want)
		}
		if _, remembered := shipped.Memo("user", after[0], experiment.TrustTold); remembered && want == experiment.ReasonShipped {
			t.Fatalf("unit %d: a local client would reuse the decision for other attributes", i)
		}
		for _, account := range shipped.Accounts(q, experiment.Known{}, epoch) {
			if account.Why == "" {
				t.Fatalf("unit %d: there is no explanation of %+v", i, account)
			}
		}
	}
	if len(seen) != 6 {
		t.Errorf("the units had the reasons %v, want shipped and five others", seen)
	}
}

func TestRestrictGrant(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		form       int
		outcome    experiment.Outcome
		restricted bool
	}{
		"an older client":                       {1, experiment.Outcome{Ship: "green", TestedAudience: true}, true},
		"an older client, shipping to everyone": {1, experiment.Outcome{Ship: "green"}, false},
		"a current client":                      {experiment.LeaseForm, experiment.Outcome{Ship: "green", TestedAudience: true}, false},
	} {
		s := newSnapshot(t, 1, buttonExperiment(func(e *experiment.Experiment) { e.State, e.Outcome = experiment.StateStopped, c.outcome }))
		wantHolds, wantOutcome := map[string]int64{experiment.Catalogue: 0, "page": 1, "wifi": 2}, c.outcome
		g := experiment.Grant{Holds: maps.Clone(wantHolds), Definitions: s.Portable()}
		if c.restricted {
			wantHolds, wantOutcome = map[string]int64{"wifi": 2}, experiment.Outcome{}
		}
		s.RestrictGrant(&g, c.form)
		if got := g.Definitions.Experiments[0].Outcome; !maps.Equal(g.Holds, wantHolds) || got != wantOutcome {
			t.Errorf("%s holds %v and sees %+v, want %v and %+v", name, g.Holds, got, wantHolds, wantOutcome)
		}
	}
}
