package agent_test

import (
	"net"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// Queries on both standbys cause recovery conflicts that block WAL replay. A failover must terminate those queries,
// because one standby has to be promoted and the other has to acknowledge commits.
func TestAgent_failoverWaitsForNoQuery(t *testing.T) {
	t.Parallel()
	nodes := newNodesWith(t, 3, func(o *agent.Options) { o.Settings["max_standby_streaming_delay"] = "-1" })
	initCluster(nodes, false)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	primary := n1.connectAdmin()
	exec(t, primary, "CREATE TABLE t AS SELECT g AS v FROM generate_series(1, 1000) g")
	readers := map[*node]*pgx.Conn{}
	for nd, role := range map[*node][2]string{n2: {agent.AdminRole, n2.opts.Secrets.Admin}, n3: {agent.ServiceRole, n3.opts.Secrets.Service}} {
		nd.awaitReport("replay", caughtUp(n1))
		readers[nd] = nd.connect(role[0], role[1], "postgres")
		exec(t, readers[nd], "SET application_name = 'nightly'")
		exec(t, readers[nd], "BEGIN ISOLATION LEVEL REPEATABLE READ")
		exec(t, readers[nd], "SELECT count(*) FROM pg_class")
	}
	exec(t, primary, "DELETE FROM t")
	exec(t, primary, "VACUUM t")
	for nd := range readers {
		watcher := nd.connectAdmin()
		nd.awaitReport("conflict", func(pgcluster.Report) bool {
			return query[bool](t, watcher, "SELECT EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup' AND wait_event LIKE 'RecoveryConflict%')")
		})
	}

	n1.kill9()
	n1.awaitReport("crash", pgcluster.Report.Down)
	for nd, reader := range readers {
		nd.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(2, 1)})
		exec(t, reader, "SELECT 1") // The recruit order alone does not terminate the session.
		beginLogin(t, reader.PgConn().Conn().RemoteAddr())
	}
	lead := pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 2), Sync: anyOf(1, n3.member.ID)}
	promoted := n2.runOrder(lead)
	n3.submitOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 3), Upstream: n2.member.ID, Lineage: promoted.Lineage})
	lead.Stamp, lead.Barrier, lead.Open = stamp(2, 4), true, true
	n2.runOrder(lead)
	if n := query[int](t, n2.connectAdmin(), "SELECT count(*)::int FROM t"); n != 0 {
		t.Errorf("the new primary has %d rows that were deleted", n)
	}
	for nd, reader := range readers {
		ended := nd.awaitReport("word of the ended session", func(r pgcluster.Report) bool { return r.Ended != nil }).Ended
		want := "session " + itoa(int(reader.PgConn().PID())) + ` of "` + reader.Config().User + `" in "postgres" (nightly)`
		if len(ended.Sessions) != 1 || !strings.HasPrefix(ended.Sessions[0], want) {
			t.Errorf("%s reports that it terminated %q, want only %s", nd.member.ID, ended.Sessions, want)
		}
	}
}

// beginLogin opens a connection that stops at the server's request for a password. Such a connection cannot block replay.
func beginLogin(t *testing.T, server net.Addr) {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), server.Network(), server.String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	frontend := pgproto3.NewFrontend(conn, conn)
	frontend.Send(&pgproto3.StartupMessage{ProtocolVersion: pgproto3.ProtocolVersionNumber, Parameters: map[string]string{"user": agent.ServiceRole}})
	if err := frontend.Flush(); err != nil {
		t.Fatal(err)
	}
	response, err := frontend.Receive()
	if _, ok := response.(*pgproto3.AuthenticationSASL); !ok {
		t.Fatalf("the server responds with %#v (%v), want a request for a password", response, err)
	}
}
