package failover_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

var noon = time.Date(2026, 11, 21, 12, 0, 0, 0, time.UTC)

// pausedUntil returns s with a pause that ends at t.
func pausedUntil(t time.Time, s failover.State) failover.State {
	s.Paused = &failover.Pause{Until: t, Reason: "new switch"}
	return s
}

// atNoon sets the wall clock of a view to noon.
func atNoon(v failover.View) failover.View {
	v.Wall = noon
	return v
}

func TestStep_paused(t *testing.T) {
	t.Parallel()
	hour := noon.Add(time.Hour)
	loseN3 := func(v failover.View) failover.View {
		v.Streamed["n3"] = 0
		return atNoon(v)
	}
	onlyN2Streams := func(r *pgcluster.Report) { r.Senders = r.Senders[:1] }
	runSteps(t, []stepCase{
		{
			name: "F38 paused, then the primary dies: nothing", state: pausedUntil(hour, steadyState()),
			view: atNoon(newView(primary(crashed), standby("n2"), standby("n3"))), want: primaryUnchanged,
		},
		{
			name: "F38 paused, then its host is lost: nothing", state: pausedUntil(hour, steadyState()),
			view: atNoon(withStaleReport(newView(standby("n2", notHearingPrimary), standby("n3", notHearingPrimary)), primary(), time.Minute)), want: primaryUnchanged,
		},
		{
			name: "F38 when the pause ends by itself, the failover begins", state: pausedUntil(noon, steadyState()),
			view: atNoon(newView(primary(crashed), standby("n2"), standby("n3"))), want: failoverStarted,
		},
		{
			name: "a lost standby stays in the sync set", state: pausedUntil(hour, steadyState()),
			view: loseN3(newView(primary(onlyN2Streams), standby("n2"))), want: primaryUnchanged,
		},
		{
			name: "a standby that died stays down", state: pausedUntil(hour, steadyState()),
			view: atNoon(newView(primary(), standby("n2"), standby("n3", crashed))), want: primaryUnchanged,
		},
		{
			name: "a change of the sync set rests where it is", state: pausedUntil(hour, changeState(steadyState(), func(s *failover.State) {
				s.Sync.Pending, s.Sync.Seq = &pgcluster.SyncSet{Members: []pgcluster.NodeID{"n2"}, K: 1}, 2
			})),
			view: loseN3(newView(primary(onlyN2Streams, func(r *pgcluster.Report) { r.SyncNames, r.Order.SyncSeq = "ANY 1 (n2)", 2 }), standby("n2"))),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A pending ANY 1 (n2) mark 0/0`,
		},
		{
			name: "F6 xpd of the primary was restarted: the primary gets the open order again", state: pausedUntil(hour, steadyState()),
			view: atNoon(newView(primary(func(r *pgcluster.Report) { r.Open, r.Order = 0, pgcluster.OrderStatus{} }), standby("n2"), standby("n3"))),
			want: primaryUnchanged + `
				> n1 lead e1 ANY 1 (n2, n3) barrier true open true`,
		},
		{
			name: "F35 somebody emptied the sync names: they are put back", state: pausedUntil(hour, steadyState()),
			view: atNoon(newView(primary(func(r *pgcluster.Report) { r.SyncNames = "" }), standby("n2"), standby("n3"))),
			want: primaryUnchanged + `
				> n1 lead e1 ANY 1 (n2, n3) barrier true open true`,
		},
		{
			name: "an operation under way is carried on", state: pausedUntil(hour, failoverState(failover.PhaseRecruit)),
			view: atNoon(newView(standby("n2", pledged(2)), standby("n3", pledged(2)))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n2 with ANY 1 (n3)
				> n2 lead e2 ANY 1 (n3) barrier true open false`,
		},
	})
}

func TestStep_oldPrimaryRejoinsDuringPause(t *testing.T) {
	t.Parallel()
	after := func(kind string, later ...failover.Event) failover.State {
		s := pausedUntil(noon.Add(time.Hour), steadyState())
		s.Sync.Durable = s.Sync.Durable.Without("n3")
		s.History = append([]failover.Event{{Kind: kind, Epoch: 1, From: "n3", Node: "n1"}}, later...)
		return s
	}
	notRejoined := func(r *pgcluster.Report) { r.Followed, r.Order = 0, pgcluster.OrderStatus{} }
	down := atNoon(newView(primary(withoutSenders("n3")), standby("n2"), standby("n3", crashed, notRejoined)))
	downAgain := atNoon(newView(primary(withoutSenders("n3")), standby("n2"), standby("n3", crashed)))
	streaming := atNoon(newView(primary(), standby("n2"), standby("n3")))
	for _, tt := range []struct {
		name            string
		state           failover.State
		view            failover.View
		ordered, inSync bool
	}{
		{"after a switchover", after("switchover"), down, true, false},
		{"after a rolling restart", after("restart"), down, true, false},
		{"after the restart of another standby", after("switchover", failover.Event{Kind: "restart", Epoch: 1, Node: "n2"}), down, true, false},
		{"the old primary streams", after("switchover"), streaming, false, true},
		{"after a failover", after("failover"), down, false, false},
		{"the node crashed as a standby", after("switchover"), downAgain, false, false},
		{"the node had rejoined before", after("switchover", failover.Event{Kind: "grow", Epoch: 1, Node: "n3"}), streaming, false, false},
	} {
		s, orders := failover.Decide(tt.state, tt.view, policy)
		ordered := slices.ContainsFunc(orders, func(o pgcluster.Order) bool { return o.Node == "n3" })
		if inSync := s.Sync.Durable.Has("n3"); ordered != tt.ordered || inSync != tt.inSync {
			t.Errorf("%s: n3 gets an order: %t, is in the sync set: %t; want %t, %t", tt.name, ordered, inSync, tt.ordered, tt.inSync)
		}
	}
}

func TestStep_otherStandbysDoNotJoinSyncSetDuringPause(t *testing.T) {
	t.Parallel()
	s := pausedUntil(noon.Add(time.Hour), steadyState())
	s.Settings.Mode, s.Sync.Durable = failover.ModeAvailable, pgcluster.SyncSet{}
	s.History = []failover.Event{{Kind: "switchover", Epoch: 1, From: "n3", Node: "n1"}}
	s, _ = failover.Decide(s, atNoon(newView(primary(), standby("n2"), standby("n3"))), policy)
	if got := s.Sync.Durable.Members; !slices.Equal(got, []pgcluster.NodeID{"n3"}) {
		t.Errorf("the sync set has the members %v, want only the old primary n3", got)
	}
}

func TestSetPause(t *testing.T) {
	t.Parallel()
	v := atNoon(newView(primary(crashed), standby("n2"), standby("n3")))
	for name, at := range map[string]time.Time{
		"now": noon, "in the past": noon.Add(-time.Second), "in a year": noon.AddDate(1, 0, 0),
	} {
		if _, err := failover.SetPause(steadyState(), v, policy, at, ""); !isRefused(err) {
			t.Errorf("SetPause() until a time %s = %v, want it refused", name, err)
		}
	}
	if _, err := failover.SetPause(failover.State{}, v, policy, noon.Add(time.Hour), ""); !isRefused(err) {
		t.Errorf("SetPause() before the first start = %v, want it refused", err)
	}
	s, err := failover.SetPause(steadyState(), v, policy, noon.Add(time.Hour), "new switch")
	if err != nil {
		t.Fatal(err)
	}
	st := failover.Explain(s, v, policy)
	if want := "paused until 2026-11-21T13:00:00Z: new switch"; !strings.Contains(st.Held, want) || st.Paused == nil {
		t.Errorf("Explain() says %q of the dead primary, want it to contain %q", st.Held, want)
	}
	if _, err := failover.Resume(steadyState(), v, policy, ""); !isRefused(err) {
		t.Errorf("Resume() without a pause = %v, want it refused", err)
	}
	s, err = failover.Resume(s, v, policy, "")
	if err != nil || s.Paused != nil {
		t.Fatalf("Resume() = %v, paused %v", err, s.Paused)
	}
	if kinds := eventKinds(s); kinds != "pause, resume" {
		t.Errorf("history is %s", kinds)
	}
}

func TestStep_pauseEndsInTheHistory(t *testing.T) {
	t.Parallel()
	s, _ := failover.Decide(pausedUntil(noon, steadyState()), atNoon(newView(primary(), standby("n2"), standby("n3"))), policy)
	if s.Paused != nil || eventKinds(s) != "resume" {
		t.Errorf("paused %v, history %s", s.Paused, eventKinds(s))
	}
}

func isRefused(err error) bool {
	_, ok := errors.AsType[*failover.RefusedError](err)
	return ok
}

// eventKinds returns the kinds of all events in the history, separated by commas.
func eventKinds(s failover.State) string {
	kinds := make([]string, len(s.History))
	for i, e := range s.History {
		kinds[i] = e.Kind
	}
	return strings.Join(kinds, ", ")
}
