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

// supportsTrials marks a node that supports trials and has written the given version of the settings.
func supportsTrials(version uint64) reportChange {
	return func(r *pgcluster.Report) { r.Tries, r.Config = true, version }
}

func pendingRestart(names ...string) reportChange {
	return func(r *pgcluster.Report) { r.Pending = names }
}

func rejectedSettings(texts ...string) reportChange {
	return func(r *pgcluster.Report) { r.Refused = texts }
}

// withRequests sets the statistics of the API requests that a node has served.
func withRequests(count, failed int, p95 time.Duration) reportChange {
	return func(r *pgcluster.Report) {
		r.Requests = &pgcluster.Requests{Count: count, Failed: failed, P95: p95}
	}
}

func cannotConnect(r *pgcluster.Report) { r.Unreached = []pgcluster.NodeID{"n1"} }

func outOfConnections(r *pgcluster.Report) { r.Crowd = []string{"12 by xpd in xpd (12 idle)"} }

// newTrialView returns a view at the given time after noon, in which all nodes have the same settings version. The
// arguments n1, n2 and n3 change the reports of the nodes and can be nil.
func newTrialView(after time.Duration, version uint64, n1, n2, n3 reportChange) failover.View {
	if n1 == nil {
		n1 = func(*pgcluster.Report) {}
	}
	if n2 == nil {
		n2 = func(*pgcluster.Report) {}
	}
	if n3 == nil {
		n3 = func(*pgcluster.Report) {}
	}
	v := newView(primary(supportsTrials(version), n1), standby("n2", supportsTrials(version), n2), standby("n3", supportsTrials(version), n3))
	v.Wall, v.Since = noon.Add(after), v.Now-24*time.Hour
	return v
}

var trialRequest = failover.Wish{
	Set: map[string]string{"shared_buffers": "2GB", "work_mem": "8MB"}, Watch: 10 * time.Second, Within: time.Minute, Reason: "test",
}

// beginTrial returns a cluster that has started trialRequest, with n2 as the canary.
func beginTrial(t *testing.T) failover.State {
	t.Helper()
	s := steadyState()
	s.Settings.Postgres = map[string]string{"work_mem": "4MB"}
	s, err := failover.Try(s, newTrialView(0, 0, nil, nil, nil), policy, trialRequest)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// stepAndRoundTrip runs one Step and checks that the resulting state survives a JSON round trip.
func stepAndRoundTrip(t *testing.T, s failover.State, v failover.View) failover.State {
	t.Helper()
	s, _ = failover.Step(s, v, policy)
	raw, err := json.Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	var back failover.State
	if err := json.Unmarshal(raw, &back); err != nil || !cmp.Equal(back, s) {
		t.Fatalf("the state differs after a JSON round trip (%v):\n%s", err, cmp.Diff(s, back))
	}
	return s
}

// completeOperation returns the state after the current operation has finished.
func completeOperation(s failover.State) failover.State {
	s.Op = nil
	return s
}

func restartedForTrial(s failover.State) reportChange {
	return func(r *pgcluster.Report) { r.Restarted = s.Trial.Restart }
}

func TestTrial_toItsConfirmation(t *testing.T) {
	t.Parallel()
	s := beginTrial(t)
	if s.Trial.Canary != "n2" || s.Trial.Phase != failover.TrialCanary {
		t.Fatalf("the trial begins as %+v, want n2 as the canary", s.Trial)
	}
	for id, want := range map[pgcluster.NodeID]map[string]string{
		"n1": {"work_mem": "4MB"}, "n2": trialRequest.Set, "n3": {"work_mem": "4MB"},
	} {
		if c := s.ConfigOf(id); c.Version != 1 || !cmp.Equal(c.Settings, want) {
			t.Errorf("%s has %v in version %d, want %v", id, c.Settings, c.Version, want)
		}
	}
	s = stepAndRoundTrip(t, s, newTrialView(time.Second, 1, nil, pendingRestart("shared_buffers"), nil))
	if s.Op == nil || s.Op.Kind != failover.KindRestart || !cmp.Equal(s.Op.Todo, []pgcluster.NodeID{"n2"}) || s.Op.All {
		t.Fatalf("operation %+v, want a restart of n2 alone", s.Op)
	}
	did := restartedForTrial(s)
	s = stepAndRoundTrip(t, completeOperation(s), newTrialView(3*time.Second, 1, nil, did, nil))
	s = stepAndRoundTrip(t, s, newTrialView(12*time.Second, 1, nil, did, nil))
	if s.Trial.Phase != failover.TrialCanary || !s.Trial.InForce {
		t.Fatalf("9 s after the settings took effect: %+v, want the canary to be observed", s.Trial)
	}
	s = stepAndRoundTrip(t, s, newTrialView(13*time.Second, 1, nil, did, nil))
	if s.Trial.Phase != failover.TrialAll || !cmp.Equal(s.Settings.Postgres, trialRequest.Set) || s.Settings.Version != 2 {
		t.Fatalf("%+v with %+v, want the settings on all nodes", s.Trial, s.Settings)
	}
	s = stepAndRoundTrip(t, s, newTrialView(14*time.Second, 2, pendingRestart("shared_buffers"), nil, pendingRestart("shared_buffers", "port")))
	if s.Op == nil || !cmp.Equal(s.Op.Todo, []pgcluster.NodeID{"n3", "n1"}) {
		t.Fatalf("operation %+v, want n3 restarted, and n1 last", s.Op)
	}
	if _, err := failover.ConfirmTrial(s, newTrialView(15*time.Second, 2, nil, nil, nil), policy, ""); !isRefused(err) {
		t.Errorf("ConfirmTrial() before all nodes have the settings = %v, want a refusal", err)
	}
	s = stepAndRoundTrip(t, completeOperation(s), newTrialView(20*time.Second, 2, nil, nil, nil))
	if s.Trial.Phase != failover.TrialConfirm || !s.Trial.Until.Equal(noon.Add(80*time.Second)) {
		t.Fatalf("%+v, want a confirmation timeout of one minute", s.Trial)
	}
	s = stepAndRoundTrip(t, s, newTrialView(79*time.Second, 2, nil, nil, nil))
	kept, err := failover.ConfirmTrial(s, newTrialView(79*time.Second, 2, nil, nil, nil), policy, "good")
	if err != nil || kept.Trial != nil || !cmp.Equal(kept.Settings, s.Settings) {
		t.Errorf("ConfirmTrial() = %+v with %+v, %v", kept.Trial, kept.Settings, err)
	}
	if got := eventKinds(kept); got != "trial, trial confirmed" {
		t.Errorf("events: %s", got)
	}
	// Without a confirmation, the settings are reverted and the nodes with a pending restart are restarted.
	s = stepAndRoundTrip(t, s, newTrialView(80*time.Second, 2, nil, nil, nil))
	if s.Trial.Phase != failover.TrialBack || !cmp.Equal(s.Settings.Postgres, map[string]string{"work_mem": "4MB"}) {
		t.Fatalf("%+v with %+v, want the settings reverted", s.Trial, s.Settings)
	}
	s = stepAndRoundTrip(t, s, newTrialView(81*time.Second, 3, pendingRestart("shared_buffers"), nil, nil))
	if s.Op == nil || !cmp.Equal(s.Op.Todo, []pgcluster.NodeID{"n1"}) {
		t.Fatalf("operation %+v, want n1 restarted", s.Op)
	}
	s = stepAndRoundTrip(t, completeOperation(s), newTrialView(82*time.Second, 3, nil, nil, nil))
	if e := s.History[len(s.History)-1]; s.Trial != nil || e.Kind != failover.EventTakenBack || e.Reason != "the settings were not confirmed in time" {
		t.Errorf("%+v and event %+v, want the end", s.Trial, e)
	}
}

// Every phase of a trial has conditions that revert the settings automatically.
func TestTrial_reverts(t *testing.T) {
	t.Parallel()
	inPhase := func(ph failover.TrialPhase) failover.State {
		s := beginTrial(t)
		s.Trial.Phase = ph
		if ph != failover.TrialCanary {
			s.Settings.Postgres = trialRequest.Set
			s.Trial.Until = noon.Add(time.Hour)
		}
		return s
	}
	loseN2 := func(v failover.View) failover.View {
		v.Streamed["n2"] = v.Now - 30*time.Second
		r := v.Reports["n1"].Report
		withoutSenders("n2")(&r)
		v.Reports["n1"] = failover.Observation{Report: r, At: v.Now}
		return v
	}
	lost := inPhase(failover.TrialConfirm)
	lost.History = append(lost.History, failover.Event{Kind: "failover", Epoch: 2, From: "n1", Reason: "out of memory"})
	closed := inPhase(failover.TrialAll)
	closed.Op = &failover.Operation{
		ID: 9, Kind: failover.KindRestart, Epoch: 2, Phase: failover.PhaseBarrier, From: "n1", To: "n2",
		Steps: []failover.PhaseTime{{Phase: failover.PhaseRestart, At: noon}, {Phase: failover.PhaseStop, At: noon.Add(time.Minute)}},
	}
	tried := inPhase(failover.TrialCanary)
	tried.Trial.Restart, tried.Trial.Restarts = 9, 1
	inForce := inPhase(failover.TrialCanary)
	inForce.Trial.InForce, inForce.Trial.Usual = true, 10*time.Millisecond
	changed := inPhase(failover.TrialCanary)
	changed.Trial.InForce, changed.Settings.Postgres = true, map[string]string{"work_mem": "1MB"}
	for _, tt := range []struct {
		name  string
		state failover.State
		view  failover.View
		want  string
	}{
		{"PostgreSQL does not take it", inPhase(failover.TrialCanary), newTrialView(time.Second, 1, nil, rejectedSettings("work_mem=8MB: too much"), nil), "PostgreSQL on n2 rejected work_mem=8MB: too much"},
		{"it takes no value of before", inPhase(failover.TrialCanary), newTrialView(time.Second, 1, nil, rejectedSettings("work_mem=1: too little"), nil), ""},
		{"the canary was not restarted", tried, newTrialView(time.Second, 1, nil, nil, nil), "n2 did not restart with the new settings"},
		{"the canary is gone", inPhase(failover.TrialCanary), loseN2(newTrialView(time.Second, 1, nil, nil, nil)), "n2 is no longer streaming"},
		{"the canary never takes it", inPhase(failover.TrialCanary), newTrialView(time.Hour, 0, nil, nil, nil), "n2 did not start streaming with the new settings in time"},
		{"requests take longer", inForce, newTrialView(10*time.Second, 1, nil, withRequests(100, 0, 71*time.Millisecond), nil), "the p95 request latency on n2 is 71ms, and was 10ms before the trial"},
		{"requests take as long", inForce, newTrialView(9*time.Second, 1, nil, withRequests(100, 1, 70*time.Millisecond), nil), ""},
		{"requests fail", inForce, newTrialView(10*time.Second, 1, withRequests(100, 2, 0), nil, nil), "2 of 100 requests failed on n1"},
		{"requests fail at low traffic", inForce, newTrialView(10*time.Second, 1, withRequests(3, 3, 0), nil, nil), "3 of 3 requests failed on n1"},
		{"a few slow requests prove nothing", inForce, newTrialView(10*time.Second, 1, withRequests(3, 0, time.Second), nil, nil), ""},
		{"a node cannot connect", inPhase(failover.TrialConfirm), newTrialView(15*time.Second, 1, nil, cannotConnect, nil), "n2 cannot connect to PostgreSQL on n1"},
		{"a node is still reconnecting", inPhase(failover.TrialConfirm), newTrialView(14*time.Second, 1, nil, cannotConnect, nil), ""},
		{"no connection is left for a node", inPhase(failover.TrialConfirm), newTrialView(time.Second, 1, outOfConnections, cannotConnect, nil), "n2 cannot connect to PostgreSQL on n1, because all connections are in use"},
		{"all nodes have their connections", inPhase(failover.TrialConfirm), newTrialView(15*time.Second, 1, outOfConnections, nil, nil), ""},
		{"another user changes the setting", changed, newTrialView(10*time.Second, 1, nil, nil, nil), "work_mem was changed during the trial"},
		{"another node does not take it", inPhase(failover.TrialAll), newTrialView(time.Second, 1, rejectedSettings("shared_buffers=2GB: no"), nil, nil), "PostgreSQL on n1 rejected shared_buffers=2GB: no"},
		{"a standby is gone", inPhase(failover.TrialAll), loseN2(newTrialView(time.Second, 1, nil, nil, nil)), "n2 is no longer streaming"},
		{"a node never takes it", inPhase(failover.TrialAll), newTrialView(time.Hour, 0, nil, nil, nil), "n1, n2, n3 did not apply the new settings in time"},
		{"an earlier leader's clock was ahead", inPhase(failover.TrialAll), newTrialView(-time.Hour, 0, nil, nil, nil), "n1, n2, n3 did not apply the new settings in time"},
		{"no primary opens", closed, newTrialView(90*time.Second, 1, nil, nil, nil), "no primary accepted writes with the new settings"},
		{"it takes a while to open one", closed, newTrialView(89*time.Second, 1, nil, nil, nil), ""},
		{"the primary was lost", lost, newTrialView(time.Second, 1, nil, nil, nil), "the primary n1 failed with the new settings: out of memory"},
		{"a standby is gone later", inPhase(failover.TrialConfirm), loseN2(newTrialView(time.Second, 1, nil, nil, nil)), "n2 is no longer streaming"},
		{"in a pause nothing begins", pausedUntil(noon.Add(time.Hour), inPhase(failover.TrialConfirm)), loseN2(newTrialView(time.Second, 1, nil, nil, nil)), ""},
	} {
		s := stepAndRoundTrip(t, tt.state, tt.view)
		if s.Trial == nil || s.Trial.Why != tt.want || (tt.want != "") != (s.Trial.Phase == failover.TrialBack) {
			t.Errorf("%s: %+v, want the reason for reverting: %s", tt.name, s.Trial, tt.want)
		}
	}
}

// A leader of a release without trials drops the trial from the state but keeps the history. The next leader reverts
// the settings.
func TestTrial_afterAnOlderLeader(t *testing.T) {
	t.Parallel()
	s := beginTrial(t)
	s.Trial, s.Settings.Postgres = nil, trialRequest.Set
	s = stepAndRoundTrip(t, s, newTrialView(time.Second, 1, nil, nil, nil))
	if s.Trial == nil || s.Trial.Phase != failover.TrialBack || !cmp.Equal(s.Settings.Postgres, map[string]string{"work_mem": "4MB"}) {
		t.Fatalf("%+v with %+v, want the settings reverted", s.Trial, s.Settings)
	}
	s = stepAndRoundTrip(t, s, newTrialView(2*time.Second, 2, nil, nil, nil))
	if again := stepAndRoundTrip(t, s, newTrialView(3*time.Second, 2, nil, nil, nil)); s.Trial != nil || again.Trial != nil {
		t.Errorf("%+v and %+v, want an end", s.Trial, again.Trial)
	}
}

func TestTry_refused(t *testing.T) {
	t.Parallel()
	set := func(name, value string) failover.Wish {
		w := trialRequest
		w.Set = map[string]string{name: value}
		return w
	}
	fine := newTrialView(0, 0, nil, nil, nil)
	for _, tt := range []struct {
		name    string
		state   failover.State
		view    failover.View
		request failover.Wish
		want    string
	}{
		{"a trial under way", beginTrial(t), newTrialView(0, 1, nil, nil, nil), trialRequest, "trial is already running"},
		{"a pause", pausedUntil(noon.Add(time.Hour), steadyState()), fine, trialRequest, "paused"},
		{"an older xpd", steadyState(), newTrialView(0, 0, nil, nil, func(r *pgcluster.Report) { r.Tries = false }), trialRequest, "n3 runs an older xpd"},
		{"a silent node", steadyState(), newView(primary(supportsTrials(0)), standby("n2", supportsTrials(0))), trialRequest, "n3 is unreachable"},
		{"a standby that does not stream", steadyState(), newTrialView(0, 0, withoutSenders("n3"), nil, nil), trialRequest, "n3 is not streaming from n1"},
		{"a setting of xpd's", steadyState(), fine, set("fsync", "off"), "fsync is managed by xpd"},
		{"a delay on all nodes", steadyState(), fine, set("recovery_min_apply_delay", "1h"), "pgctl node set NAME delay=1h"},
		{"nothing new", changeState(steadyState(), func(s *failover.State) { s.Settings.Postgres = trialRequest.Set }), fine, trialRequest, "all settings already have the requested values"},
		{"no time", steadyState(), fine, failover.Wish{Set: trialRequest.Set}, "the confirmation timeout 0s"},
	} {
		if _, err := failover.Try(tt.state, tt.view, policy, tt.request); !isRefused(err) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("Try() with %s = %v, want it refused: %s", tt.name, err, tt.want)
		}
	}
}

func TestUndoTrial(t *testing.T) {
	t.Parallel()
	view := newTrialView(time.Hour, 1, nil, nil, nil)
	if _, err := failover.UndoTrial(steadyState(), view, policy, ""); !isRefused(err) {
		t.Errorf("UndoTrial() without a trial = %v, want a refusal", err)
	}
	s := beginTrial(t)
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
	// A setting that was changed after the trial started keeps its value.
	if want := map[string]string{"work_mem": "9MB"}; !cmp.Equal(s.Settings.Postgres, want) {
		t.Errorf("settings %v, want %v", s.Settings.Postgres, want)
	}
	s = stepAndRoundTrip(t, s, newTrialView(time.Hour, s.Settings.Version, nil, nil, nil))
	if _, err := failover.UndoTrial(s, view, policy, ""); !isRefused(err) || s.Trial != nil {
		t.Errorf("UndoTrial() again = %v with %+v, want it refused", err, s.Trial)
	}
}

func TestDecide_leavesTrialsAlone(t *testing.T) {
	t.Parallel()
	s, err := failover.Try(steadyState(), newTrialView(0, 0, nil, nil, nil), policy, trialRequest)
	if err != nil {
		t.Fatal(err)
	}
	s.Trial.Canary = "gone"
	v := newTrialView(0, 0, nil, nil, nil)
	decided, _ := failover.Decide(s, v, policy)
	advanced := failover.AdvanceTrial(decided, v, policy)
	if decided.Trial.Phase != failover.TrialCanary || advanced.Trial.Phase != failover.TrialBack {
		t.Errorf("the trial is in phase %s after Decide and %s after AdvanceTrial, want only the second to undo it", decided.Trial.Phase, advanced.Trial.Phase)
	}
}
