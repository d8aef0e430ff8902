package pgstore_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// startKeeping starts the experiment "banner", which keeps the given attributes.
func (a *arrivals) startKeeping(names ...string) {
	d := onlyControl("banner")
	d.KeepAttributes = names
	storetest.MustLayer(a.t, a.Store, d.Layer)
	storetest.MustRun(a.t, a.Store, d)
}

// wantKept checks that the user's history has the attributes for the experiment "banner", and none for other experiments.
func (a *arrivals) wantKept(user int, want experiment.KeptAttributes) {
	a.t.Helper()
	var got experiment.KeptAttributes
	for _, row := range testkit.Must(a.UnitHistory(a.t.Context(), storetest.User(user)))(a.t).Assignments {
		if row.Attributes != nil && row.Experiment != "banner" {
			a.t.Errorf("user %d has the attributes %v in the experiment %s", user, *row.Attributes, row.Experiment)
		} else if row.Attributes != nil {
			got = *row.Attributes
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		a.t.Errorf("the attributes of user %d (-want +got):\n%s", user, diff)
	}
}

func TestKeptAttributes_storedByNodes(t *testing.T) {
	t.Parallel()
	a := newArrivals(t)
	a.startKeeping("country", "seats", "score", "beta", "tags", "nul", "absent")
	want := experiment.KeptAttributes{"country": `"Ö"`, "seats": int64(1<<62 + 1), "score": 1.5, "beta": false}
	sent := map[string]any{"country": `"Ö"`, "seats": int64(1<<62 + 1), "score": 1.5, "beta": false, "tags": []any{"new"}, "nul": "\x00", "email": "ann@shop.example"}
	decide := func(u experiment.Unit, attributes map[string]any, keys ...string) {
		testkit.Must(a.Decide(t.Context(), experiment.Question{Unit: u, Experiments: keys, Attributes: attributes}))(t)
	}
	decide(storetest.User(1), sent) // The unit is not cached.
	decide(storetest.User(2), sent, "button")
	decide(storetest.User(2), sent, "banner") // The unit is cached.
	decide(storetest.User(3), map[string]any{"email": "bob@shop.example"})
	decide(storetest.User(3), sent) // The unit is already enrolled.
	decide(visitor(1), sent)
	mustAlias(t, a.Store, visitor(1), storetest.User(4))
	mustAlias(t, a.Store, visitor(2), storetest.User(5))
	decide(visitor(2), sent)
	for user, want := range map[int]experiment.KeptAttributes{1: want, 2: want, 3: nil, 4: want, 5: want} {
		a.wantKept(user, want)
	}

	a.minutes.Add(1)
	for _, user := range []int{2, 4, 5} {
		testkit.Must(a.ForgetUnit(t.Context(), storetest.User(user)))(t)
	}
	a.wantRows(10, "assignment")
	a.wantRows(1, "assignment WHERE attributes IS NOT NULL")
	a.wantRows(0, "assignment WHERE attributes ?| '{email,tags,nul,absent}'")
}

// A node stores only the attributes that the experiment keeps, whatever an SDK sends. The earliest assignment applies in any order of arrival.
func TestKeptAttributes_sentBySDKs(t *testing.T) {
	t.Parallel()
	a := newArrivals(t)
	a.startKeeping("country", "long")
	send := func(user, at int, country string) {
		d := decided(user, at, "button", "banner")
		for i := range d[0].Treatments {
			d[0].Treatments[i].Attributes = &experiment.KeptAttributes{"country": country, "long": strings.Repeat("a", 1025), "email": "ann@shop.example"}
		}
		testkit.Must(a.Leases().Write(t.Context(), d))(t)
	}
	send(1, 10, "DE")
	send(1, 20, "FR")
	send(2, 20, "FR")
	send(2, 10, "DE")
	mustAlias(t, a.Store, visitor(1), storetest.User(3))
	send(3, 10, "DE")
	testkit.Must(a.MoveExperiment(t.Context(), "banner", experiment.StateStopped, 0))(t)
	testkit.Must(a.StepExperiment(t.Context(), "banner", experiment.Step{To: experiment.StateRunning, NewRun: true}, 0))(t)
	send(4, 10, "DE") // The assignment has waited in a queue since the first run.
	for user := 1; user <= 4; user++ {
		a.wantKept(user, experiment.KeptAttributes{"country": "DE"})
	}
}

// The ID that holds an assignment must not depend on the order of arrival.
func TestDecisions_keepTheirIDIfAMergeOvertakesThem(t *testing.T) {
	t.Parallel()
	a := newArrivals(t)
	a.startKeeping("country")
	for user, isMergedFirst := range map[int]bool{1: false, 2: true} {
		d := decided(user, 10, "button")
		d[0].Unit = visitor(user)
		if isMergedFirst {
			mustAlias(t, a.Store, visitor(user), storetest.User(user))
		}
		testkit.Must(a.Leases().Write(t.Context(), d))(t)
		mustAlias(t, a.Store, visitor(user), storetest.User(user))
		a.wantRows(1, "assignment JOIN unit ON key = unit_key WHERE id = '"+visitor(user).ID+"'")
	}
	a.wantRows(2, "assignment")
}

// The treatment may have changed an attribute since an earlier assignment that an import reveals. A minute allows for clock skew.
func TestKeptAttributes_droppedByAnImportOfAnEarlierAssignment(t *testing.T) {
	t.Parallel()
	a := newArrivals(t)
	a.startKeeping("country")
	in := experiment.AssignmentImport{Experiment: "banner", UnitType: "user"}
	for user, shift := range []time.Duration{-time.Hour, -30 * time.Second, time.Hour} {
		d := decided(user, 90, "banner")
		d[0].Treatments[0].Attributes = &experiment.KeptAttributes{"country": "DE"}
		testkit.Must(a.Leases().Write(t.Context(), d))(t)
		in.Rows = append(in.Rows, experiment.ImportedAssignment{Unit: storetest.User(user), Treatment: "control", At: minute(90).Add(shift)})
	}
	testkit.Must(a.ImportAssignments(t.Context(), in))(t)
	a.want(0, "30/-")
	a.want(1, "89.5/-")
	for user, want := range []experiment.KeptAttributes{nil, {"country": "DE"}, {"country": "DE"}} {
		a.wantKept(user, want)
	}
}
