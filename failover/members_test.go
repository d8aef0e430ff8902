package failover_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// assignAddresses gives every member a distinct address. It clones the member list first, because test cases share the
// list.
func assignAddresses(s *failover.State) {
	s.Members = slices.Clone(s.Members)
	for i := range s.Members {
		s.Members[i].Host, s.Members[i].HTTPPort, s.Members[i].RaftPort, s.Members[i].PGPort = string(s.Members[i].ID), 1, 2, 3
	}
}

func TestChangesOfMembers(t *testing.T) {
	t.Parallel()
	type request func(failover.State, failover.View) (failover.State, error)
	add := func(m pgcluster.Member) request {
		return func(s failover.State, v failover.View) (failover.State, error) {
			return failover.AddMember(s, v, policy, m)
		}
	}
	remove := func(id pgcluster.NodeID) request {
		return func(s failover.State, v failover.View) (failover.State, error) {
			return failover.RemoveMember(s, v, policy, id)
		}
	}
	change := func(id pgcluster.NodeID, tag func(*pgcluster.Member)) request {
		return func(s failover.State, v failover.View) (failover.State, error) {
			m, _ := s.Member(id)
			tag(&m)
			return failover.ChangeMember(s, v, policy, m)
		}
	}
	n4 := pgcluster.Member{ID: "n4", Host: "n4", HTTPPort: 1, RaftPort: 2, PGPort: 3}
	hyphen, upgraded := pgcluster.Member{ID: "o-4", Host: "o-4", HTTPPort: 1, RaftPort: 2, PGPort: 3}, primary()
	upgraded.AnyName = true
	pair := func(s *failover.State) { s.Members = s.Members[:2] }
	witnessed := steadyStateWith(pair, withSyncSet(1, "n2"), func(s *failover.State) {
		s.Members = append(s.Members, pgcluster.Member{ID: "n3", Witness: true})
	})
	witness := newReport("n3", pgcluster.RoleNone, nil)
	five := steadyStateWith(func(s *failover.State) {
		s.Members = append(s.Members, pgcluster.Member{ID: "n4"}, pgcluster.Member{ID: "n5"})
		s.Settings.K = 1
	})
	paused := pausedUntil(noon, steadyState())
	for _, tt := range []struct {
		name    string
		state   failover.State
		view    failover.View // The default is a healthy cluster of three nodes.
		request request
		want    []pgcluster.Member // The expected members other than n1, or nil if the request is refused.
		refused string
	}{
		{name: "add", state: steadyState(), request: add(n4), want: []pgcluster.Member{{ID: "n2"}, {ID: "n3"}, {ID: "n4"}}},
		{
			name: "add a name that is taken", state: steadyState(), request: add(pgcluster.Member{ID: "n2", Host: "x"}),
			refused: "refused: the cluster already has a node n2",
		},
		{
			name: "add an address that is taken", state: steadyState(), refused: "refused: n2 already uses address n2:3",
			request: add(pgcluster.Member{ID: "n4", Host: "n2", HTTPPort: 3, RaftPort: 4, PGPort: 5}),
		},
		{
			name: "add an invalid name", state: steadyState(), request: add(pgcluster.Member{ID: "N 4"}),
			refused: `refused: invalid node name "N 4": expected a letter, followed by up to 30 letters, digits, hyphens or underscores`,
		},
		{
			name: "add a name that differs only in case", state: steadyState(), request: add(pgcluster.Member{ID: "N2", Host: "x"}),
			view: newView(upgraded), refused: "refused: the cluster already has a node n2",
		},
		{
			name: "add a name with a hyphen", state: steadyState(), view: newView(upgraded), request: add(hyphen),
			want: []pgcluster.Member{{ID: "n2"}, {ID: "n3"}, {ID: "o-4"}},
		},
		{
			name: "add a name with a hyphen during an upgrade", state: steadyState(), view: newView(upgraded, standby("n2")), request: add(hyphen),
			refused: "refused: xpd on n2 does not support node names with capitals or hyphens: upgrade xpd first, or choose another name",
		},
		{
			name: "add an eighth data node", request: add(pgcluster.Member{ID: "n9", Host: "n9"}),
			state: steadyStateWith(func(s *failover.State) {
				for _, id := range []pgcluster.NodeID{"n4", "n5", "n6", "n7"} {
					s.Members = append(s.Members, pgcluster.Member{ID: id})
				}
			}),
			refused: "refused: the cluster already has 7 nodes that run PostgreSQL, which is the maximum",
		},
		{
			name: "add while the primary changes", state: failoverState(failover.PhaseRecruit), request: add(n4),
			refused: "refused: a failover is in progress (phase recruit)",
		},
		{name: "remove", state: steadyState(), request: remove("n3"), want: []pgcluster.Member{{ID: "n2"}, {ID: "n3", Leaving: true}}},
		{
			name: "remove the primary", state: steadyState(), request: remove("n1"),
			refused: "refused: n1 is the primary: switch over to another node first",
		},
		{name: "remove an unknown node", state: steadyState(), request: remove("n8"), refused: `refused: the cluster has no node "n8"`},
		{
			name: "remove the last standby", state: steadyStateWith(pair), request: remove("n2"),
			refused: "refused: each commit must be stored on 2 nodes, and only 1 would remain eligible: add a node first, or give up redundancy with pgctl node remove --single-node",
		},
		{
			name: "remove the last standby in mode available", state: steadyStateWith(pair, availableMode), request: remove("n2"),
			want: []pgcluster.Member{{ID: "n2", Leaving: true}},
		},
		{
			name: "remove the synchronous standby while no other standby streams", state: steadyStateWith(withSyncSet(1, "n2")), request: remove("n2"),
			view:    newView(primary(func(r *pgcluster.Report) { r.Senders = r.Senders[:1] }), standby("n2")),
			refused: "refused: commits wait for n2, and too few other standbys (n3) are streaming (0 of 1 required): first bring a standby back or add a standby",
		},
		{
			name: "tag the synchronous standby nosync while no other standby streams", state: steadyStateWith(withSyncSet(1, "n2")),
			view:    newView(primary(func(r *pgcluster.Report) { r.Senders = r.Senders[:1] }), standby("n2")),
			request: change("n2", func(m *pgcluster.Member) { m.NoSync = true }),
			refused: "refused: commits wait for n2, and too few other standbys (n3) are streaming (0 of 1 required): first bring a standby back or add a standby",
		},
		{
			name: "remove the synchronous standby while the primary is unreachable", state: steadyStateWith(withSyncSet(1, "n2")), request: remove("n2"),
			view:    withStaleReport(newView(standby("n2")), primary(), 2*time.Second),
			refused: "refused: commits wait for n2, and the primary n1 is unreachable, so it is unknown which other standbys are streaming",
		},
		{
			name: "remove a lost standby outside the sync set", state: steadyStateWith(withSyncSet(1, "n2")), request: remove("n3"),
			view: newView(primary(func(r *pgcluster.Report) { r.Senders = r.Senders[:1] }), standby("n2")),
			want: []pgcluster.Member{{ID: "n2"}, {ID: "n3", Leaving: true}},
		},
		{
			name: "remove a node from a paused cluster", state: paused, request: remove("n3"),
			refused: "refused: the cluster is paused, so no node can be added or removed: run pgctl resume first",
		},
		{
			name: "add a node to a paused cluster", state: paused, request: add(n4),
			refused: "refused: the cluster is paused, so no node can be added or removed: run pgctl resume first",
		},
		{
			name: "remove a witness that the Raft majority needs", state: witnessed, view: newView(primary(), witness), request: remove("n3"),
			refused: "refused: Raft would need 2 of the 2 nodes that remain without n3, and only 1 would respond (unreachable: n2): " +
				"bring an unreachable node back or remove it first, or add a node or a witness (pgctl node add)",
		},
		{
			name: "remove a witness that is dead", state: witnessed, view: newView(primary(), standby("n2")), request: remove("n3"),
			want: []pgcluster.Member{{ID: "n2"}, {ID: "n3", Witness: true, Leaving: true}},
		},
		{
			name: "remove a reachable node while two of five nodes are down", state: five, request: remove("n3"),
			refused: "refused: Raft would need 3 of the 4 nodes that remain without n3, and only 2 would respond (unreachable: n4, n5): " +
				"bring an unreachable node back or remove it first, or add a node or a witness (pgctl node add)",
		},
		{
			name: "remove a dead node while two of five nodes are down", state: five, request: remove("n4"),
			want: []pgcluster.Member{{ID: "n2"}, {ID: "n3"}, {ID: "n4", Leaving: true}, {ID: "n5"}},
		},
		{
			name: "remove a lost node after a recovery, with only two reachable nodes", state: five, request: remove("n4"),
			view: newView(primary(), standby("n2")),
			want: []pgcluster.Member{{ID: "n2"}, {ID: "n3"}, {ID: "n4", Leaving: true}, {ID: "n5"}},
		},
		{
			name: "remove a reachable node after the removal of the dead nodes has begun", request: remove("n3"),
			state: steadyStateWith(func(s *failover.State) {
				s.Members = append(s.Members, pgcluster.Member{ID: "n4", Leaving: true}, pgcluster.Member{ID: "n5", Leaving: true})
			}),
			want: []pgcluster.Member{{ID: "n2"}, {ID: "n3", Leaving: true}, {ID: "n4", Leaving: true}, {ID: "n5", Leaving: true}},
		},
		{
			name: "remove again", request: remove("n3"), refused: "refused: n3 is already being removed",
			state: steadyStateWith(withTags(map[int]pgcluster.Member{3: {Leaving: true}})),
		},
		{
			name: "change tags", state: steadyState(), want: []pgcluster.Member{{ID: "n2", Zone: "a", Priority: 3, NoFailover: true}, {ID: "n3"}},
			request: change("n2", func(m *pgcluster.Member) { m.Zone, m.Priority, m.NoFailover = "a", 3, true }),
		},
		{
			name: "change an address", state: steadyState(), refused: "refused: only the tags of n2 can be changed: to change its addresses, start the node with the new addresses",
			request: change("n2", func(m *pgcluster.Member) { m.Host = "elsewhere" }),
		},
		{
			name: "tag the last standby nosync", state: steadyStateWith(pair),
			request: change("n2", func(m *pgcluster.Member) { m.NoSync = true }),
			refused: "refused: each commit must be stored on 2 nodes, and only 1 would remain eligible",
		},
		{
			name: "tag the last candidate nofailover", state: steadyStateWith(withTags(map[int]pgcluster.Member{1: {NoFailover: true}, 3: {NoFailover: true}})),
			request: change("n2", func(m *pgcluster.Member) { m.NoFailover = true }),
			refused: "refused: no remaining node could be promoted",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			assignAddresses(&tt.state)
			if tt.view.Reports == nil {
				tt.view = newView(primary(), standby("n2"), standby("n3"))
			}
			got, err := tt.request(tt.state, tt.view)
			if tt.refused != "" {
				if _, ok := errors.AsType[*failover.RefusedError](err); !ok || err.Error() != tt.refused {
					t.Errorf("error is %v, want %q", err, tt.refused)
				}
				return
			}
			if err != nil || len(got.Members) != len(tt.want)+1 || got.Settings.Version != 1 || len(got.History) != 1 {
				t.Fatalf("%v: members %+v, version %d, history %v; want %d members, one version and one event more",
					err, got.Members, got.Settings.Version, got.History, len(tt.want)+1)
			}
			for i, m := range tt.want {
				m.Host, m.HTTPPort, m.RaftPort, m.PGPort = string(m.ID), 1, 2, 3
				if got.Members[i+1] != m {
					t.Errorf("member %+v, want %+v", got.Members[i+1], m)
				}
			}
		})
	}
}

// A removed member first leaves the sync set and only then the member list, even if the member is dead. k decreases
// with the size of the cluster.
func TestRemoveMember_dead(t *testing.T) {
	t.Parallel()
	s := steadyState()
	s.Members = append(s.Members, pgcluster.Member{ID: "n4"})
	s.Sync.Durable = pgcluster.SyncSet{Members: []pgcluster.NodeID{"n2", "n3", "n4"}, K: 2}
	assignAddresses(&s)
	up := primary(func(r *pgcluster.Report) { r.SyncNames = s.Sync.Durable.Names() })
	v := newView(up, standby("n2"), standby("n3"))
	v.Streamed["n4"] = v.Now - time.Hour
	s, err := failover.RemoveMember(s, v, policy, "n4")
	if err != nil {
		t.Fatal(err)
	}
	var kinds []string
	for range 20 {
		next, orders := failover.Decide(s, v, policy)
		for _, o := range orders {
			if o.Kind == pgcluster.OrderLead { // The primary applies the order immediately.
				up.SyncNames, up.Order.SyncSeq = o.Sync.Names(), o.SyncSeq
				v.Reports["n1"] = failover.Observation{Report: up, At: now}
			}
		}
		s = next
		if _, there := s.Member("n4"); !there && s.Sync.Durable.Has("n4") {
			t.Fatalf("n4 was removed from the members while the sync rule is still %s", s.Sync.Durable)
		}
	}
	for _, e := range s.History {
		kinds = append(kinds, e.Kind)
	}
	if _, there := s.Member("n4"); there || !s.Sync.Durable.Equal(anyOneOf("n2", "n3")) || s.Settings.Version != 2 {
		t.Errorf("state %+v after %v, want n4 gone, one of two others to wait for, and two versions", s, kinds)
	}
}

// A node that is being removed is promoted if no other node has all of its WAL. The promotion cancels the removal.
func TestStep_promotesLeavingNodeAsLastResort(t *testing.T) {
	t.Parallel()
	s := changeState(failoverState(failover.PhaseRecruit), withTags(map[int]pgcluster.Member{2: {Leaving: true}}))
	v := newView(standby("n2", pledged(2), atLSN(101)), standby("n3", pledged(2)))
	if next, _ := failover.Decide(s, v, policy); next.Op.Phase != failover.PhaseRecruit {
		t.Errorf("phase %s at once, want %s", next.Op.Phase, failover.PhaseRecruit)
	}
	next, _ := failover.Decide(s, withPhaseAge(v, time.Second), policy)
	if next.Op.To != "n2" {
		t.Fatalf("%q is promoted, want n2", next.Op.To)
	}
	next.Op.Phase = failover.PhaseBarrier
	next.Sync.Seq = 1
	opened, _ := failover.Decide(next, newView(promotedPrimary(func(r *pgcluster.Report) { r.SyncNames = next.Op.Sync.Names() })), policy)
	if m, _ := opened.Member("n2"); m.Leaving || opened.Primary.Node != "n2" || opened.Op != nil {
		t.Errorf("%+v of %+v, want n2 open and staying", m, opened.Primary)
	}
}
