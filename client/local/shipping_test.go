package local_test

import (
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/local"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func (b testEnv) shipToAudience(key, rule string) {
	b.Helper()
	b.startExperiment(key, func(d *client.Definition) { d.Eligible = rule })
	testkit.Must(b.c.StopExperiment(b.Context(), key, experiment.Outcome{Ship: "green", TestedAudience: true}, 0))(b)
}

func TestShippedToTheTestedAudience(t *testing.T) {
	t.Parallel()
	b := newTestEnv(t)
	targets := b.c.Targets()
	testkit.Must(targets.PutSegment(t.Context(), experiment.Segment{Key: "staff"}, 0))(t)
	testkit.Must(targets.ListUnits(t.Context(), "staff", "user", []string{user(9).ID}))(t)
	b.shipToAudience("price", `country == "DE"`)
	b.shipToAudience("banner", `!segment("staff") && country == "DE"`)
	s := b.openProcess(local.Options{Lease: 2 * time.Second})
	germany, france := map[string]any{"country": "DE"}, map[string]any{"country": "FR"}
	want := func(u client.Unit, key string, attributes map[string]any, want string) {
		t.Helper()
		if got := s.treatmentOf(u, key, attributes); got != want {
			t.Errorf("%s with %v gets %s of %s, want %s", u.ID, attributes, got, key, want)
		}
	}
	want(user(1), "price", germany, "green")
	want(user(1), "price", france, "not_eligible")
	want(user(9), "banner", germany, "not_eligible")
	want(user(1), "banner", germany, "green")
	want(user(1), "banner", france, "not_eligible")

	s.transport.cut.Store(true)
	s.waitForStatus("the process is offline", func(st local.Status) bool { return st.Alone })
	want(user(2), "price", germany, "green")
	want(user(2), "price", france, "not_eligible")
	want(user(9), "banner", germany, "not_eligible")
	want(user(2), "banner", germany, "green")
}

// A client of form 1 would ship to everyone, so it has to ask the nodes.
func TestShippedToTheTestedAudience_olderClient(t *testing.T) {
	t.Parallel()
	b := newTestEnv(t)
	b.shipToAudience("price", `country == "DE"`)
	b.openProcess(local.Options{}) // the layer's filter is ready when this returns
	g := testkit.Must(b.c.Leases().Renew(t.Context(), uuid.NewString(), experiment.Renewal{Form: 1, Name: "older", Seconds: 1, No: 1}))(t)
	if outcome := g.Definitions.Experiments[0].Outcome; len(g.Holds) > 0 || outcome.Ship != "" {
		t.Errorf("the client holds %v and sees the outcome %+v, want neither", g.Holds, outcome)
	}
}
