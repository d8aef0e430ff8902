package failover_test

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestExplain(t *testing.T) {
	t.Parallel()
	onlyN2Streams := func(r *pgcluster.Report) { r.Senders = r.Senders[:1] }
	none := func(r *pgcluster.Report) { r.Senders = nil }
	type summary struct {
		Level  failover.Level
		Writes string
		Nodes  map[pgcluster.NodeID]string
		IfDies map[pgcluster.NodeID]string
	}
	healthy := map[pgcluster.NodeID]string{"n1": "open", "n2": "streaming", "n3": "streaming"}
	tests := []struct {
		name  string
		state failover.State
		view  failover.View
		want  summary
	}{
		{
			name: "all is well", state: steadyState(), view: newView(primary(), standby("n2"), standby("n3")),
			want: summary{failover.LevelOK, "open", healthy, map[pgcluster.NodeID]string{
				"n1": "one of n2, n3 becomes primary", "n2": "writes continue", "n3": "writes continue",
			}},
		},
		{
			name:  "the primary has died, and only its standbys have noticed",
			state: steadyState(), view: newView(primary(), standby("n2", notStreaming), standby("n3", notStreaming)),
			want: summary{
				failover.LevelNoWrites, "blocked: the primary n1 may have failed: these standbys report that they do not stream from it: n2, n3",
				map[pgcluster.NodeID]string{"n1": "open", "n2": "cut off", "n3": "cut off"},
				nil,
			},
		},
		{
			name:  "one standby does not stream, whatever the primary says, and the other is not asked",
			state: steadyState(), view: newView(primary(), standby("n2", notStreaming)),
			want: summary{
				failover.LevelDegraded, "open",
				map[pgcluster.NodeID]string{"n1": "open", "n2": "cut off", "n3": "silent"},
				map[pgcluster.NodeID]string{"n1": "writes wait until the primary or 1 more of n2, n3 return", "n2": "writes wait until a standby streams"},
			},
		},
		{
			name:  "a witness is no standby that is missing",
			state: changeState(steadyState(), func(s *failover.State) { s.Members = append(s.Members, pgcluster.Member{ID: "n4", Witness: true}) }),
			view:  newView(primary(), standby("n2"), standby("n3"), newReport("n4", pgcluster.RoleNone, []reportChange{withoutData})),
			want: summary{
				failover.LevelOK, "open",
				map[pgcluster.NodeID]string{"n1": "open", "n2": "streaming", "n3": "streaming", "n4": "witness"},
				map[pgcluster.NodeID]string{
					"n1": "one of n2, n3 becomes primary", "n2": "writes continue", "n3": "writes continue", "n4": "writes continue",
				},
			},
		},
		{
			name: "the only other node must not be promoted", view: newView(primary(onlyN2Streams), standby("n2"), standby("n3", crashed)),
			state: steadyStateWith(withSyncSet(1, "n2"), withTags(map[int]pgcluster.Member{2: {NoFailover: true}})),
			want: summary{
				failover.LevelDegraded, "open",
				map[pgcluster.NodeID]string{"n1": "open", "n2": "streaming", "n3": "crashed"},
				map[pgcluster.NodeID]string{
					"n1": "writes wait until the primary returns: no other node may be promoted",
					"n2": "writes wait until a standby streams", "n3": "writes continue",
				},
			},
		},
		{
			name: "it has pledged: blocked, and why", view: newView(standby("n2", pledged(2))),
			state: changeState(changeState(failoverState(failover.PhaseRecruit), withSyncSet(1, "n2")), withTags(map[int]pgcluster.Member{2: {NoFailover: true}})),
			want: summary{
				Level: failover.LevelNoWrites, Writes: "blocked: failover to epoch 2 is recruiting standbys; a failover needs one of: n1" +
					"; no other node has all of the WAL of n2, which must not be promoted (nofailover)",
				Nodes: map[pgcluster.NodeID]string{"n1": "silent", "n2": "cut off", "n3": "silent"},
			},
		},
		{
			name: "available, one standby left", state: steadyStateWith(availableMode, withSyncSet(1, "n2")),
			view: newView(primary(onlyN2Streams), standby("n2"), standby("n3", crashed)),
			want: summary{
				failover.LevelDegraded, "open",
				map[pgcluster.NodeID]string{"n1": "open", "n2": "streaming", "n3": "crashed"},
				map[pgcluster.NodeID]string{
					"n1": "n2 becomes primary", "n2": "writes wait for 2s and then continue with fewer standbys", "n3": "writes continue",
				},
			},
		},
		{
			name: "available, alone", state: steadyStateWith(availableMode, withSyncSet(0, "n2", "n3")), view: newView(primary(none)),
			want: summary{
				failover.LevelDegraded, "open",
				map[pgcluster.NodeID]string{"n1": "open", "n2": "silent", "n3": "silent"},
				map[pgcluster.NodeID]string{"n1": "writes wait until the primary returns: commits currently have no synchronous standby"},
			},
		},
		{
			name: "F16 a standby is silent: degraded", state: steadyState(), view: newView(primary(onlyN2Streams), standby("n2")),
			want: summary{
				failover.LevelDegraded, "open",
				map[pgcluster.NodeID]string{"n1": "open", "n2": "streaming", "n3": "silent"},
				map[pgcluster.NodeID]string{
					"n1": "writes wait until the primary or 1 more of n2, n3 return",
					"n2": "writes wait until a standby streams",
				},
			},
		},
		{
			name:  "a standby has left the set: the other one's loss is not survived",
			state: changeState(steadyState(), func(s *failover.State) { s.Sync.Durable = anyOneOf("n2") }),
			view:  newView(primary(onlyN2Streams), standby("n2"), standby("n3", crashed)),
			want: summary{
				failover.LevelDegraded, "open",
				map[pgcluster.NodeID]string{"n1": "open", "n2": "streaming", "n3": "crashed"},
				map[pgcluster.NodeID]string{
					"n1": "n2 becomes primary, and writes wait for a second node",
					"n2": "writes wait until a standby streams", "n3": "writes continue",
				},
			},
		},
		{
			name: "F12 no standby streams", state: steadyState(), view: newView(primary(none), standby("n2"), standby("n3")),
			want: summary{
				Level: failover.LevelNoWrites, Writes: "blocked: n1 waits for 1 of n2, n3 to stream",
				Nodes: map[pgcluster.NodeID]string{"n1": "open", "n2": "cut off", "n3": "cut off"},
			},
		},
		{
			name: "F31 the disk takes no WAL, nor those of the others", state: steadyState(),
			view: newView(primary(walDiskStalled), standby("n2", walDiskStalled), standby("n3", walDiskStalled)),
			want: summary{Level: failover.LevelNoWrites, Writes: "blocked: WAL writes on n1 have been stalled for 5s", Nodes: healthy},
		},
		{
			name: "it is not open yet", state: steadyState(),
			view: newView(primary(func(r *pgcluster.Report) { r.Open = 0 }), standby("n2"), standby("n3")),
			want: summary{
				Level: failover.LevelNoWrites, Writes: "blocked: PostgreSQL on n1 does not accept clients yet",
				Nodes: map[pgcluster.NodeID]string{"n1": "closed", "n2": "streaming", "n3": "streaming"},
			},
		},
		{
			name: "F44 nobody can connect anywhere: degraded at least", state: steadyState(),
			view: newView(primary(connectStalled), standby("n2", connectStalled), standby("n3", connectStalled)),
			want: summary{failover.LevelDegraded, "open", healthy, map[pgcluster.NodeID]string{
				"n1": "one of n2, n3 becomes primary", "n2": "writes continue", "n3": "writes continue",
			}},
		},
		{
			name: "F6 only the primary's xpd is silent", state: steadyState(),
			view: withStaleReport(newView(standby("n2"), standby("n3")), primary(), 5*time.Second),
			want: summary{
				failover.LevelDegraded, "open",
				map[pgcluster.NodeID]string{"n1": "silent", "n2": "streaming", "n3": "streaming"},
				map[pgcluster.NodeID]string{"n2": "writes continue", "n3": "writes continue"},
			},
		},
		{
			name: "F19 recruiting lacks nodes: they are named", state: failoverState(failover.PhaseRecruit),
			view: newView(standby("n2", pledged(2))),
			want: summary{
				Level: failover.LevelNoWrites, Writes: "blocked: failover to epoch 2 is recruiting standbys; a failover needs one of: n1, n3",
				Nodes: map[pgcluster.NodeID]string{"n1": "silent", "n2": "cut off", "n3": "silent"},
			},
		},
		{
			name:  "F21 who may have everything is there, and its PostgreSQL does not start",
			state: changeState(failoverState(failover.PhaseRecruit), withSyncSet(1, "n3")), view: newView(standby("n2", pledged(2)), standby("n3", crashed)),
			want: summary{
				Level: failover.LevelNoWrites, Writes: "blocked: failover to epoch 2 is recruiting standbys; a failover needs one of: n1, n3",
				Nodes: map[pgcluster.NodeID]string{"n1": "silent", "n2": "cut off", "n3": "crashed"},
			},
		},
		{
			name: "F19 a quorum lacks two", state: steadyStateWith(withSyncSet(1, "n2", "n3", "n4"), func(s *failover.State) {
				s.Members = append(s.Members, pgcluster.Member{ID: "n4"})
			}),
			view: withStaleReport(newView(standby("n2", notHearingPrimary)), primary(), 9*time.Second),
			want: summary{
				Level: failover.LevelNoWrites, Writes: "blocked: the primary n1 is unreachable; a failover needs n1, or 2 of: n3, n4",
				Nodes: map[pgcluster.NodeID]string{"n1": "silent", "n2": "streaming", "n3": "silent", "n4": "silent"},
			},
		},
		{
			name: "silent, and nobody waited", state: steadyStateWith(withSyncSet(0, "n2", "n3")),
			view: withStaleReport(newView(standby("n2", notHearingPrimary), standby("n3", notHearingPrimary)), primary(), 9*time.Second),
			want: summary{
				Level: failover.LevelNoWrites, Writes: "blocked: the primary n1 is unreachable; commits had no synchronous standby, so only n1 has every acknowledged commit",
				Nodes: map[pgcluster.NodeID]string{"n1": "silent", "n2": "streaming", "n3": "streaming"},
			},
		},
		{
			name: "silent, and who is there must not be promoted", state: steadyStateWith(withSyncSet(1, "n2"), withTags(map[int]pgcluster.Member{2: {NoFailover: true}})),
			view: withStaleReport(newView(standby("n2", notHearingPrimary), standby("n3", notHearingPrimary)), primary(), 9*time.Second),
			want: summary{
				Level: failover.LevelNoWrites, Writes: "blocked: the primary n1 is unreachable; no other reachable node may be promoted (nofailover)",
				Nodes: map[pgcluster.NodeID]string{"n1": "silent", "n2": "streaming", "n3": "streaming"},
			},
		},
		{
			name: "the barrier waits", state: failoverState(failover.PhaseBarrier, withCandidate("n2", "n3")),
			view: newView(promotedPrimary(), primary(crashed)),
			want: summary{
				Level: failover.LevelNoWrites, Writes: "blocked: failover waits until a standby streams from the primary n2; unreachable: n3",
				Nodes: map[pgcluster.NodeID]string{"n1": "crashed", "n2": "closed", "n3": "silent"},
			},
		},
		{
			name: "not started yet", state: failover.State{Members: steadyState().Members}, view: newView(standby("n1", withoutData)),
			want: summary{
				Level: failover.LevelNoWrites, Writes: "blocked: the cluster has not started yet; waiting for n2, n3",
				Nodes: map[pgcluster.NodeID]string{"n1": "empty", "n2": "silent", "n3": "silent"},
			},
		},
		{
			name: "not adopted yet", state: failover.State{Members: steadyState().Members},
			view: newView(standby("n1", func(r *pgcluster.Report) { r.Process = pgcluster.ProcessForeign })),
			want: summary{
				Level:  failover.LevelNoWrites,
				Writes: "blocked: the cluster is not adopted yet (xpd does not manage PostgreSQL on n1, which serves its applications as before); waiting for n2, n3",
				Nodes:  map[pgcluster.NodeID]string{"n1": "foreign", "n2": "silent", "n3": "silent"},
			},
		},
		{
			name: "the checkpoint of a switchover stops nobody", state: switchoverState(failover.PhaseCheckpoint),
			view: newView(primary(), standby("n2"), standby("n3")),
			want: summary{failover.LevelOK, "open", healthy, map[pgcluster.NodeID]string{
				"n1": "one of n2, n3 becomes primary", "n2": "writes continue", "n3": "writes continue",
			}},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := failover.Explain(tt.state, tt.view, policy)
			got := summary{Level: s.Level, Writes: s.Writes, Nodes: map[pgcluster.NodeID]string{}}
			for _, n := range s.Nodes {
				got.Nodes[n.ID] = n.State
			}
			for _, l := range s.IfDies {
				if got.IfDies == nil {
					got.IfDies = map[pgcluster.NodeID]string{}
				}
				got.IfDies[l.Node] = l.Outcome
			}
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("Explain() (-want +got):\n%s", diff)
			}
		})
	}
}

func TestExplain_gap(t *testing.T) {
	t.Parallel()
	at := func(lsn pgcluster.LSN) reportChange {
		return func(r *pgcluster.Report) { r.PositionKnown, r.Position.LSN = true, lsn }
	}
	tests := []struct {
		name          string
		primary, here pgcluster.LSN
		want          int64
	}{
		{"behind", 100, 58, 42},
		{"ahead of what was heard of the primary", 58, 100, 0},
		{"further than a number of bytes goes", math.MaxUint64, 0, math.MaxInt64},
	}
	for _, tt := range tests {
		s := failover.Explain(steadyState(), newView(primary(at(tt.primary)), standby("n2", at(tt.here))), policy)
		if got := []int64{s.Nodes[0].Gap, s.Nodes[1].Gap, s.Nodes[2].Gap}; !slices.Equal(got, []int64{0, tt.want, -1}) {
			t.Errorf("%s: gaps = %v, want 0, %d and unknown", tt.name, got, tt.want)
		}
	}
}

// A standby is a spare if it stays out of the sync set only because it shares the primary's zone.
func TestExplain_spare(t *testing.T) {
	t.Parallel()
	zoned := withTags(map[int]pgcluster.Member{1: {Zone: "a"}, 2: {Zone: "a"}, 3: {Zone: "b"}})
	healthy := newView(primary(), standby("n2"), standby("n3"))
	for name, tt := range map[string]struct {
		state failover.State
		view  failover.View
		want  bool
	}{
		"its zone is that of the primary": {steadyStateWith(zoned, withSyncSet(1, "n3")), healthy, true},
		"it is in the sync set":           {steadyStateWith(zoned), healthy, false},
		"without zones":                   {steadyStateWith(withSyncSet(1, "n3")), healthy, false},
		"it is needed": {
			steadyStateWith(zoned, withSyncSet(1, "n3")),
			newView(primary(func(r *pgcluster.Report) { r.Senders = r.Senders[:1] }), standby("n2"), standby("n3")), false,
		},
		"it does not stream": {
			steadyStateWith(zoned, withSyncSet(1, "n3")),
			newView(primary(func(r *pgcluster.Report) { r.Senders = r.Senders[1:] }), standby("n2", notStreaming), standby("n3")), false,
		},
	} {
		tt.view.Streamed["n3"] = 0
		n := failover.Explain(tt.state, tt.view, policy).Nodes[1]
		if n.Spare != tt.want || tt.want != (len(n.Notes) > 0) {
			t.Errorf("%s: spare is %v, notes %q; want %v", name, n.Spare, n.Notes, tt.want)
		}
	}
}
