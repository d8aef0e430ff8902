package failover_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// trying is a node that knows trials and has written a version of the settings.
func trying(version uint64) change {
	return func(r *pgcluster.Report) { r.Tries, r.Config = true, version }
}

func waitsFor(names ...string) change {
	return func(r *pgcluster.Report) { r.Pending = names }
}

func lacks(texts ...string) change {
	return func(r *pgcluster.Report) { r.Refused = texts }
}

// answers is what shoppers got of a node.
func answers(count, failed int, p95 time.Duration) change {
	return func(r *pgcluster.Report) {
		r.Requests = &pgcluster.Requests{Count: count, Failed: failed, P95: p95}
	}
}

func cannotConnect(r *pgcluster.Report) { r.Unreached = []pgcluster.NodeID{"n1"} }

func outOfConnections(r *pgcluster.Report) { r.Crowd = []string{"12 by xpd in xpd (12 idle)"} }

// all sees every node with the same version of the settings, at a time after noon.
func all(after time.Duration, version uint64, n1, n2, n3 change) failover.View {
	if n1 == nil {
		n1 = func(*pgcluster.Report) {}
	}
	if n2 == nil {
		n2 = func(*pgcluster.Report) {}
	}
	if n3 == nil {
		n3 = func(*pgcluster.Report) {}
	}
	v := see(primary(trying(version), n1), standby("n2", trying(version), n2), standby("n3", trying(version), n3))
	v.Wall, v.Since = noon.Add(after), v.Now-24*time.Hour
	return v
}

var wanted = failover.Wish{
	Set: map[string]string{"shared_buffers": "2GB", "work_mem": "8MB"}, Watch: 10 * time.Second, Within: time.Minute, Reason: "test",
}

// begun is a cluster that tries wanted on n2.
func begun(t *testing.T) failover.State {
	t.Helper()
	s := steady()
	s.Settings.Postgres = map[string]string{"work_mem": "4MB"}
	s, err := failover.Try(s, all(0, 0, nil, nil, nil), policy, wanted)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// step is one Step, and that the state reads back as it is.
func step(t *testing.T, s failover.State, v failover.View) failover.State {
	t.Helper()
	s, _ = failover.Step(s, v, policy)
	raw, err := json.Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	var back failover.State
	if err := json.Unmarshal(raw, &back); err != nil || !cmp.Equal(back, s) {
		t.Fatalf("the state reads back as another one (%v):\n%s", err, cmp.Diff(s, back))
	}
	return s
}

// completeOperation returns the state after the current operation has finished.
func completeOperation(s failover.State) failover.State {
	s.Op = nil
	return s
}

func restartedFor(s failover.State) change {
	return func(r *pgcluster.Report) { r.Restarted = s.Trial.Restart }
}

func TestTrial_toItsConfirmation(t *testing.T) {
	t.Parallel()
	s := begun(t)
	if s.Trial.Canary != "n2" || s.Trial.Phase != failover.TrialCanary {
		t.Fatalf("it begins as %+v, want n2 to try it", s.Trial)
	}
	for id, want := range map[pgcluster.NodeID]map[string]string{
		"n1": {"work_mem": "4MB"}, "n2": wanted.Set, "n3": {"work_mem": "4MB"},
	} {
		if c := s.ConfigOf(id); c.Version != 1 || !cmp.Equal(c.Settings, want) {
			t.Errorf("%s has %v in version %d, want %v", id, c.Settings, c.Version, want)
		}
	}
	s = step(t, s, all(time.Second, 1, nil, waitsFor("shared_buffers"), nil))
	if s.Op == nil || s.Op.Kind != failover.KindRestart || !cmp.Equal(s.Op.Todo, []pgcluster.NodeID{"n2"}) || s.Op.All {
		t.Fatalf("operation %+v, want a restart of n2 alone", s.Op)
	}
	did := restartedFor(s)
	s = step(t, completeOperation(s), all(3*time.Second, 1, nil, did, nil))
	s = step(t, s, all(12*time.Second, 1, nil, did, nil))
	if s.Trial.Phase != failover.TrialCanary || !s.Trial.InForce {
		t.Fatalf("9 s after it is in force: %+v, want the canary watched", s.Trial)
	}
	s = step(t, s, all(13*time.Second, 1, nil, did, nil))
	if s.Trial.Phase != failover.TrialAll || !cmp.Equal(s.Settings.Postgres, wanted.Set) || s.Settings.Version != 2 {
		t.Fatalf("%+v with %+v, want it everywhere", s.Trial, s.Settings)
	}
	s = step(t, s, all(14*time.Second, 2, waitsFor("shared_buffers"), nil, waitsFor("shared_buffers", "port")))
	if s.Op == nil || !cmp.Equal(s.Op.Todo, []pgcluster.NodeID{"n3", "n1"}) {
		t.Fatalf("operation %+v, want n3 restarted, and n1 last", s.Op)
	}
	if _, err := failover.ConfirmTrial(s, all(15*time.Second, 2, nil, nil, nil), policy, ""); !isRefused(err) {
		t.Errorf("ConfirmTrial() before all have it = %v, want it refused", err)
	}
	s = step(t, completeOperation(s), all(20*time.Second, 2, nil, nil, nil))
	if s.Trial.Phase != failover.TrialConfirm || !s.Trial.Until.Equal(noon.Add(80*time.Second)) {
		t.Fatalf("%+v, want people waited for until a minute has passed", s.Trial)
	}
	s = step(t, s, all(79*time.Second, 2, nil, nil, nil))
	kept, err := failover.ConfirmTrial(s, all(79*time.Second, 2, nil, nil, nil), policy, "good")
	if err != nil || kept.Trial != nil || !cmp.Equal(kept.Settings, s.Settings) {
		t.Errorf("ConfirmTrial() = %+v with %+v, %v", kept.Trial, kept.Settings, err)
	}
	if got := eventKinds(kept); got != "trial, trial confirmed" {
		t.Errorf("events: %s", got)
	}
	// Nobody confirms it: all is as before once those that wait for it were restarted.
	s = step(t, s, all(80*time.Second, 2, nil, nil, nil))
	if s.Trial.Phase != failover.TrialBack || !cmp.Equal(s.Settings.Postgres, map[string]string{"work_mem": "4MB"}) {
		t.Fatalf("%+v with %+v, want it taken back", s.Trial, s.Settings)
	}
	s = step(t, s, all(81*time.Second, 3, waitsFor("shared_buffers"), nil, nil))
	if s.Op == nil || !cmp.Equal(s.Op.Todo, []pgcluster.NodeID{"n1"}) {
		t.Fatalf("operation %+v, want n1 restarted", s.Op)
	}
	s = step(t, completeOperation(s), all(82*time.Second, 3, nil, nil, nil))
	if e := s.History[len(s.History)-1]; s.Trial != nil || e.Kind != failover.EventTakenBack || e.Reason != "the settings were not confirmed in time" {
		t.Errorf("%+v and event %+v, want the end", s.Trial, e)
	}
}

// In every phase there is something that takes the settings back by itself.
func TestTrial_reverts(t *testing.T) {
	t.Parallel()
	on := func(ph failover.TrialPhase) failover.State {
		s := begun(t)
		s.Trial.Phase = ph
		if ph != failover.TrialCanary {
			s.Settings.Postgres = wanted.Set
			s.Trial.Until = noon.Add(time.Hour)
		}
		return s
	}
	gone := func(v failover.View) failover.View {
		v.Streamed["n2"] = v.Now - 30*time.Second
		r := v.Reports["n1"].Report
		without("n2")(&r)
		v.Reports["n1"] = failover.Observation{Report: r, At: v.Now}
		return v
	}
	lost := on(failover.TrialConfirm)
	lost.History = append(lost.History, failover.Event{Kind: "failover", Epoch: 2, From: "n1", Reason: "out of memory"})
	closed := on(failover.TrialAll)
	closed.Op = &failover.Operation{
		ID: 9, Kind: failover.KindRestart, Epoch: 2, Phase: failover.PhaseBarrier, From: "n1", To: "n2",
		Steps: []failover.PhaseTime{{Phase: failover.PhaseRestart, At: noon}, {Phase: failover.PhaseStop, At: noon.Add(time.Minute)}},
	}
	tried := on(failover.TrialCanary)
	tried.Trial.Restart, tried.Trial.Restarts = 9, 1
	inForce := on(failover.TrialCanary)
	inForce.Trial.InForce, inForce.Trial.Usual = true, 10*time.Millisecond
	changed := on(failover.TrialCanary)
	changed.Trial.InForce, changed.Settings.Postgres = true, map[string]string{"work_mem": "1MB"}
	for _, tt := range []struct {
		name  string
		state failover.State
		view  failover.View
		want  string
	}{
		{"PostgreSQL does not take it", on(failover.TrialCanary), all(time.Second, 1, nil, lacks("work_mem=8MB: too much"), nil), "PostgreSQL on n2 rejected work_mem=8MB: too much"},
		{"it takes no value of before", on(failover.TrialCanary), all(time.Second, 1, nil, lacks("work_mem=1: too little"), nil), ""},
		{"the canary was not restarted", tried, all(time.Second, 1, nil, nil, nil), "n2 did not restart with the new settings"},
		{"the canary is gone", on(failover.TrialCanary), gone(all(time.Second, 1, nil, nil, nil)), "n2 is no longer streaming"},
		{"the canary never takes it", on(failover.TrialCanary), all(time.Hour, 0, nil, nil, nil), "n2 did not start streaming with the new settings in time"},
		{"requests take longer", inForce, all(10*time.Second, 1, nil, answers(100, 0, 71*time.Millisecond), nil), "the p95 request latency on n2 is 71ms, and was 10ms before the trial"},
		{"requests take as long", inForce, all(9*time.Second, 1, nil, answers(100, 1, 70*time.Millisecond), nil), ""},
		{"requests fail", inForce, all(10*time.Second, 1, answers(100, 2, 0), nil, nil), "2 of 100 requests failed on n1"},
		{"requests fail at low traffic", inForce, all(10*time.Second, 1, answers(3, 3, 0), nil, nil), "3 of 3 requests failed on n1"},
		{"a few slow requests prove nothing", inForce, all(10*time.Second, 1, answers(3, 0, time.Second), nil, nil), ""},
		{"a node cannot connect", on(failover.TrialConfirm), all(15*time.Second, 1, nil, cannotConnect, nil), "n2 cannot connect to PostgreSQL on n1"},
		{"a node is still reconnecting", on(failover.TrialConfirm), all(14*time.Second, 1, nil, cannotConnect, nil), ""},
		{"no connection is left for a node", on(failover.TrialConfirm), all(time.Second, 1, outOfConnections, cannotConnect, nil), "n2 cannot connect to PostgreSQL on n1, because all connections are in use"},
		{"all nodes have their connections", on(failover.TrialConfirm), all(15*time.Second, 1, outOfConnections, nil, nil), ""},
		{"somebody sets it otherwise", changed, all(10*time.Second, 1, nil, nil, nil), "work_mem was changed during the trial"},
		{"another node does not take it", on(failover.TrialAll), all(time.Second, 1, lacks("shared_buffers=2GB: no"), nil, nil), "PostgreSQL on n1 rejected shared_buffers=2GB: no"},
		{"a standby is gone", on(failover.TrialAll), gone(all(time.Second, 1, nil, nil, nil)), "n2 is no longer streaming"},
		{"a node never takes it", on(failover.TrialAll), all(time.Hour, 0, nil, nil, nil), "n1, n2, n3 did not apply the new settings in time"},
		{"an earlier leader's clock was ahead", on(failover.TrialAll), all(-time.Hour, 0, nil, nil, nil), "n1, n2, n3 did not apply the new settings in time"},
		{"no primary opens", closed, all(90*time.Second, 1, nil, nil, nil), "no primary accepted writes with the new settings"},
		{"it takes a while to open one", closed, all(89*time.Second, 1, nil, nil, nil), ""},
		{"the primary was lost", lost, all(time.Second, 1, nil, nil, nil), "the primary n1 failed with the new settings: out of memory"},
		{"a standby is gone later", on(failover.TrialConfirm), gone(all(time.Second, 1, nil, nil, nil)), "n2 is no longer streaming"},
		{"in a pause nothing begins", until(noon.Add(time.Hour), on(failover.TrialConfirm)), gone(all(time.Second, 1, nil, nil, nil)), ""},
	} {
		s := step(t, tt.state, tt.view)
		if s.Trial == nil || s.Trial.Why != tt.want || (tt.want != "") != (s.Trial.Phase == failover.TrialBack) {
			t.Errorf("%s: %+v, want it to go back: %s", tt.name, s.Trial, tt.want)
		}
	}
}

// A leader that knows no trials drops them from the state, and keeps the history.
func TestTrial_afterAnOlderLeader(t *testing.T) {
	t.Parallel()
	s := begun(t)
	s.Trial, s.Settings.Postgres = nil, wanted.Set
	s = step(t, s, all(time.Second, 1, nil, nil, nil))
	if s.Trial == nil || s.Trial.Phase != failover.TrialBack || !cmp.Equal(s.Settings.Postgres, map[string]string{"work_mem": "4MB"}) {
		t.Fatalf("%+v with %+v, want it taken back", s.Trial, s.Settings)
	}
	s = step(t, s, all(2*time.Second, 2, nil, nil, nil))
	if again := step(t, s, all(3*time.Second, 2, nil, nil, nil)); s.Trial != nil || again.Trial != nil {
		t.Errorf("%+v and %+v, want an end", s.Trial, again.Trial)
	}
}

func TestTry_refused(t *testing.T) {
	t.Parallel()
	set := func(name, value string) failover.Wish {
		w := wanted
		w.Set = map[string]string{name: value}
		return w
	}
	fine := all(0, 0, nil, nil, nil)
	for _, tt := range []struct {
		name  string
		state failover.State
		view  failover.View
		wish  failover.Wish
		want  string
	}{
		{"a trial under way", begun(t), all(0, 1, nil, nil, nil), wanted, "trial is already running"},
		{"a pause", until(noon.Add(time.Hour), steady()), fine, wanted, "paused"},
		{"an older xpd", steady(), all(0, 0, nil, nil, func(r *pgcluster.Report) { r.Tries = false }), wanted, "n3 runs an older xpd"},
		{"a silent node", steady(), see(primary(trying(0)), standby("n2", trying(0))), wanted, "n3 is unreachable"},
		{"a standby that does not stream", steady(), all(0, 0, without("n3"), nil, nil), wanted, "n3 is not streaming from n1"},
		{"a setting of xpd's", steady(), fine, set("fsync", "off"), "fsync is managed by xpd"},
		{"a delay on all nodes", steady(), fine, set("recovery_min_apply_delay", "1h"), "pgctl node set NAME delay=1h"},
		{"nothing new", with(steady(), func(s *failover.State) { s.Settings.Postgres = wanted.Set }), fine, wanted, "all settings already have the requested values"},
		{"no time", steady(), fine, failover.Wish{Set: wanted.Set}, "the confirmation timeout 0s"},
	} {
		if _, err := failover.Try(tt.state, tt.view, policy, tt.wish); !isRefused(err) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("Try() with %s = %v, want it refused: %s", tt.name, err, tt.want)
		}
	}
}

func TestUndoTrial(t *testing.T) {
	t.Parallel()
	view := all(time.Hour, 1, nil, nil, nil)
	if _, err := failover.UndoTrial(steady(), view, policy, ""); !isRefused(err) {
		t.Errorf("UndoTrial() of nothing = %v, want it refused", err)
	}
	s := begun(t)
	back, err := failover.UndoTrial(s, view, policy, "no")
	if err != nil || back.Trial.Phase != failover.TrialBack {
		t.Errorf("UndoTrial() of a trial = %+v, %v", back.Trial, err)
	}
	s.Trial.Phase, s.Settings.Postgres = failover.TrialConfirm, map[string]string{"shared_buffers": "2GB", "work_mem": "9MB"}
	if s, err = failover.ConfirmTrial(s, view, policy, ""); err != nil {
		t.Fatal(err)
	}
	if s, err = failover.UndoTrial(s, view, policy, "no"); err != nil {
		t.Fatal(err)
	}
	// What was changed since stays.
	if want := map[string]string{"work_mem": "9MB"}; !cmp.Equal(s.Settings.Postgres, want) {
		t.Errorf("settings %v, want %v", s.Settings.Postgres, want)
	}
	s = step(t, s, all(time.Hour, s.Settings.Version, nil, nil, nil))
	if _, err := failover.UndoTrial(s, view, policy, ""); !isRefused(err) || s.Trial != nil {
		t.Errorf("UndoTrial() again = %v with %+v, want it refused", err, s.Trial)
	}
}

func TestDecide_leavesTrialsAlone(t *testing.T) {
	t.Parallel()
	s, err := failover.Try(steady(), all(0, 0, nil, nil, nil), policy, wanted)
	if err != nil {
		t.Fatal(err)
	}
	s.Trial.Canary = "gone"
	v := all(0, 0, nil, nil, nil)
	decided, _ := failover.Decide(s, v, policy)
	advanced := failover.AdvanceTrial(decided, v, policy)
	if decided.Trial.Phase != failover.TrialCanary || advanced.Trial.Phase != failover.TrialBack {
		t.Errorf("the trial is in phase %s after Decide and %s after AdvanceTrial, want only the second to undo it", decided.Trial.Phase, advanced.Trial.Phase)
	}
}
