package failover_test

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	primaryUnchanged = `
		n1 open e1 ANY 1 (n2, n3) floor 1:0/A`
	failoverStarted = `
		n1 closed e1 ANY 1 (n2, n3) floor 1:0/A
		failover e2 recruit
		> n1 recruit e2
		> n2 recruit e2
		> n3 recruit e2`
)

// connectStalled marks a PostgreSQL that serves existing sessions but accepts no new connections.
func connectStalled(r *pgcluster.Report) { r.ConnectStalled = 2 * time.Second }

// walDiskStalled marks a node whose WAL writes hang.
func walDiskStalled(r *pgcluster.Report) { r.WriteStalled = 5 * time.Second }

// dataDiskStalled marks a node whose data disk hangs while its separate WAL disk still works.
func dataDiskStalled(r *pgcluster.Report) { r.DataStalled = 5 * time.Second }

func noSenders(r *pgcluster.Report) { r.Senders = nil }

func notStreaming(r *pgcluster.Report) { r.Receiver.Streaming = false }

func TestStep_evidence(t *testing.T) {
	t.Parallel()
	lastStreamed := func(ago time.Duration, v failover.View) failover.View {
		v.Streamed = map[pgcluster.NodeID]time.Duration{"n2": v.Now - ago, "n3": v.Now - ago}
		return v
	}
	cloning := func(r *pgcluster.Report) { withoutData(r); r.SystemID = "7" }
	runSteps(t, []stepCase{
		{
			name: "F3 the postmaster is stopped: its sessions live on, but nobody can connect", state: steadyState(),
			view: newView(primary(connectStalled), standby("n2"), standby("n3")), want: failoverStarted,
		},
		{
			name: "F31 the disk with the data is dead, and standbys are ahead of what is reported", state: steadyState(),
			view: newView(primary(dataDiskStalled), standby("n2", atLSN(101)), standby("n3", atLSN(101))), want: failoverStarted,
		},
		{
			name: "F31 all disks are dead, as where hosts share one", state: steadyState(),
			view: newView(primary(dataDiskStalled), standby("n2", dataDiskStalled), standby("n3", dataDiskStalled)), want: primaryUnchanged,
		},
		{
			name:  "F8 a failover starts although the only synchronous standby is being removed",
			state: steadyStateWith(withSyncSet(1, "n2"), withTags(map[int]pgcluster.Member{2: {Leaving: true}})),
			view:  withStaleReport(newView(standby("n2", notHearingPrimary)), primary(), 2*time.Second),
			want: `
				n1 closed e1 ANY 1 (n2) floor 1:0/A
				failover e2 recruit
				> n2 recruit e2`,
		},
		{
			name: "F3 the primary hangs, and has never responded to its restarted xpd", state: steadyState(),
			view: newView(primary(unresponsive, noSenders, func(r *pgcluster.Report) { r.Process = pgcluster.ProcessStarting }), standby("n2", notHearingPrimary), standby("n3", notHearingPrimary)),
			want: failoverStarted,
		},
		{
			name: "F3 connections have stalled for less than the timeout: wait", state: steadyState(),
			view: newView(primary(func(r *pgcluster.Report) { r.ConnectStalled = 1900 * time.Millisecond }), standby("n2"), standby("n3")),
			want: primaryUnchanged,
		},
		{
			name: "F44 nobody can connect to a standby either: all hosts are busy", state: steadyState(),
			view: newView(primary(connectStalled), standby("n2", connectStalled), standby("n3")), want: primaryUnchanged,
		},
		{
			name: "F44 a standby answers its own agent slowly: all hosts are busy", state: steadyState(),
			view: newView(primary(connectStalled), standby("n2"), standby("n3", unresponsive)), want: primaryUnchanged,
		},
		{
			name: "F19 connections stall, but a failover could not finish without the lost standby", state: steadyState(),
			view: newView(primary(connectStalled), standby("n2")), want: primaryUnchanged,
		},
		{
			name: "F31 the primary's disk takes no WAL", state: steadyState(),
			view: newView(primary(walDiskStalled), standby("n2"), standby("n3")), want: failoverStarted,
		},
		{
			name: "F31 no node's disk accepts WAL, as with shared storage", state: steadyState(),
			view: newView(primary(walDiskStalled), standby("n2", walDiskStalled), standby("n3", walDiskStalled)), want: primaryUnchanged,
		},
		{
			name: "F31 a standby has more WAL than the primary reports, so the report is stale", state: steadyState(),
			view: newView(primary(walDiskStalled), standby("n2", atLSN(101)), standby("n3")), want: primaryUnchanged,
		},
		{
			name: "F12 the primary is cut off from both standbys", state: steadyState(),
			view: lastStreamed(3*time.Second, newView(primary(noSenders), standby("n2", notStreaming), standby("n3", notStreaming))), want: failoverStarted,
		},
		{
			name: "F12 one-way partition: the standbys are connected but receive nothing", state: steadyState(),
			view: lastStreamed(3*time.Second, newView(primary(noSenders), standby("n2", notHearingPrimary), standby("n3", notHearingPrimary))), want: failoverStarted,
		},
		{
			name: "F12 cut off for less than the timeout: wait", state: steadyState(),
			view: lastStreamed(2900*time.Millisecond, newView(primary(noSenders), standby("n2", notStreaming), standby("n3", notStreaming))), want: primaryUnchanged,
		},
		{
			name: "F12 the leader was suspended in the meantime: wait", state: steadyState(),
			view: func() failover.View {
				v := lastStreamed(time.Minute, newView(primary(noSenders), standby("n2", notStreaming), standby("n3", notStreaming)))
				v.Since = v.Now - time.Second
				return v
			}(),
			want: primaryUnchanged,
		},
		{
			name: "F12 a standby still receives messages from the primary: wait", state: steadyState(),
			view: lastStreamed(time.Minute, newView(primary(noSenders), standby("n2", notStreaming), standby("n3"))), want: primaryUnchanged,
		},
		{
			name: "F15 the primary is cut off from one standby, and continues with the other", state: steadyState(),
			view: lastStreamed(3*time.Second, newView(primary(func(r *pgcluster.Report) { r.Senders = r.Senders[:1] }), standby("n2", notHearingPrimary), standby("n3", notStreaming))),
			want: `
				n1 open e1 ANY 1 (n2, n3) floor 1:0/A pending ANY 1 (n2) mark 0/0
				> n1 lead e1 ANY 1 (n2) barrier true open true`,
		},
		{
			name: "both standbys are cloned: they will be back", state: steadyState(),
			view: lastStreamed(time.Minute, newView(primary(noSenders), standby("n2", cloning), standby("n3", notStreaming))),
			want: primaryUnchanged + `
				> n2 follow e1 n1`,
		},
		{
			name: "a standby is being repointed, and will stream again", state: steadyState(),
			view: lastStreamed(time.Minute, newView(primary(noSenders), standby("n2", notStreaming),
				standby("n3", notStreaming, func(r *pgcluster.Report) { r.Order.Kind = pgcluster.OrderRecruit }))),
			want: primaryUnchanged + `
				> n3 follow e1 n1`,
		},
		{
			name: "all standbys have the tag nofailover", state: changeState(steadyState(), func(s *failover.State) {
				s.Members[1].NoFailover, s.Members[2].NoFailover = true, true
			}),
			view: newView(primary(connectStalled), standby("n2"), standby("n3")), want: primaryUnchanged,
		},
		{
			name: "k = 0: no standby may be promoted, so an unreachable primary causes no failover", state: changeState(steadyState(), func(s *failover.State) {
				s.Sync.Durable.K = 0
			}),
			view: withStaleReport(newView(standby("n2", notHearingPrimary), standby("n3", notHearingPrimary)), primary(), time.Minute),
			want: `
				n1 open e1 none floor 1:0/A`,
		},
	})
}

func TestStep_keepsTheEvidence(t *testing.T) {
	t.Parallel()
	s, _ := failover.Decide(steadyState(), withStaleReport(newView(standby("n2", notHearingPrimary), standby("n3", notStreaming)), primary(), 2*time.Second), policy)
	want := []string{"n1: no report for 2s", "n2: last message from n1 5s ago", "n3: running as standby, not streaming from n1"}
	if diff := cmp.Diff(want, s.Op.Evidence); diff != "" {
		t.Errorf("evidence (-want +got):\n%s", diff)
	}
}

// Recent failovers delay the next one. In each case, ago lists how many seconds ago the earlier failovers completed,
// and certain means that the primary reports its own crash.
func TestStep_cooldown(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name    string
		certain bool
		ago     []int
		waits   bool
	}{
		{"the first", false, nil, false},
		{"F14 another one at once", false, []int{0}, true},
		{"after a second", false, []int{1}, false},
		{"the third waits two seconds", false, []int{3, 1}, true},
		{"and no more", false, []int{4, 2}, false},
		{"the fifth waits eight", false, []int{15, 12, 9, 7}, true},
		{"and no more", false, []int{18, 14, 11, 8}, false},
		{"F14 flapping for an hour: never longer than that", false, []int{90, 80, 70, 61, 60, 58, 54, 46, 37, 28, 18, 7}, true},
		{"and no more", false, []int{90, 80, 70, 61, 60, 58, 54, 46, 37, 28, 18, 8}, false},
		{"single ones, ten seconds apart, have nothing to do with each other", false, []int{40, 30, 20, 10}, false},
		{"less than 80 quiet seconds after many: the series goes on", false, []int{101, 100, 99, 97, 93, 85, 6}, true},
		{"80 quiet seconds after many are a new beginning", false, []int{105, 104, 103, 101, 97, 89, 1}, false},
		{"F1 certain death, again and again", true, []int{8, 6, 4, 2}, false},
		{"F1 whatever kills them kills the fifth too", true, []int{4, 3, 2, 1, 0}, true},
		{"F1 deaths far enough apart", true, []int{25, 20, 15, 10, 5, 0}, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			v := withStaleReport(newView(standby("n2", notHearingPrimary), standby("n3", notHearingPrimary)), primary(), time.Minute)
			if tt.certain {
				v = newView(primary(crashed), standby("n2"), standby("n3"))
			}
			v.Now += time.Hour
			for id, o := range v.Reports {
				o.At += time.Hour
				v.Reports[id] = o
			}
			for _, s := range tt.ago {
				v.Opened = append(v.Opened, v.Now-time.Duration(s)*time.Second)
			}
			s, _ := failover.Decide(steadyState(), v, policy)
			if waits := s.Op == nil; waits != tt.waits {
				t.Errorf("Decide() waits: %t, want %t", waits, tt.waits)
			}
			if held := failover.Explain(steadyState(), v, policy).Held != ""; held != tt.waits {
				t.Errorf("Explain() says that a failover is held back: %t, want %t", held, tt.waits)
			}
		})
	}
}

func TestMoveLeadership(t *testing.T) {
	t.Parallel()
	fresh := newView(primary(), standby("n2"), standby("n3"))
	all := withPhaseAge(fresh, policy.Settled)
	deafLeader := withStaleReport(newView(standby("n2"), standby("n3")), primary(), 5*time.Second)
	tests := []struct {
		name  string
		state failover.State
		view  failover.View
		self  pgcluster.NodeID
		want  []pgcluster.NodeID
	}{
		{"the leader is elsewhere", steadyState(), all, "n2", nil},
		{"the leader is on the primary's host", steadyState(), all, "n1", []pgcluster.NodeID{"n2", "n3"}},
		{"clients that waited for the primary come first", steadyState(), fresh, "n1", nil},
		{"not in an operation", failoverState(failover.PhaseRecruit), all, "n1", nil},
		{"nobody else is there", steadyState(), withPhaseAge(newView(primary()), policy.Settled), "n1", nil},
		{"who is shutting down will not do", steadyState(), withPhaseAge(newView(primary(), standby("n2", func(r *pgcluster.Report) { r.Stopping = true }), standby("n3")), policy.Settled), "n1", []pgcluster.NodeID{"n3"}},
		{"another zone comes first", changeState(steadyState(), func(s *failover.State) {
			s.Members[0].Zone, s.Members[1].Zone, s.Members[2].Zone = "a", "a", "b"
		}), all, "n1", []pgcluster.NodeID{"n3", "n2"}},
		{"F11 only the leader does not hear the primary", steadyState(), deafLeader, "n2", []pgcluster.NodeID{"n3"}},
		{"F11 for a little less", steadyState(), withStaleReport(newView(standby("n2"), standby("n3")), primary(), 4900*time.Millisecond), "n2", nil},
		{"no standby hears it either", steadyState(), withStaleReport(newView(standby("n2", notHearingPrimary), standby("n3", notHearingPrimary)), primary(), 5*time.Second), "n2", nil},
		{"F6 leadership came back, so it is not the link", steadyState(), func() failover.View {
			v := withStaleReport(newView(standby("n2"), standby("n3")), primary(), 20*time.Second)
			v.Moved = v.Now - 10*time.Second
			return v
		}(), "n2", nil},
	}
	for _, tt := range tests {
		to, reason := failover.MoveLeadership(tt.state, tt.view, policy, tt.self)
		if !slices.Equal(to, tt.want) || (reason != "") != (len(tt.want) > 0 || tt.name == "nobody else is there") {
			t.Errorf("%s: MoveLeadership() = %v, %q, want %v", tt.name, to, reason, tt.want)
		}
	}
}
