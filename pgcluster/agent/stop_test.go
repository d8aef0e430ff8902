package agent_test

import (
	"context"
	"fmt"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// A lead order cancels a stop while the primary waits for transactions to finish. The primary must accept writes again,
// without a restart.
func TestAgent_reopensAfterCancelledStop(t *testing.T) {
	t.Parallel()
	nodes := newNodesWith(t, 1, agent.UseLongStopTimeouts)
	initCluster(nodes, false)
	n1 := nodes[0]
	exec(t, n1.connectService(), "CREATE TABLE t (v int)")
	pid, _ := n1.postmasterPID()
	slow, other := n1.connectService(), n1.connectService()
	exec(t, slow, "BEGIN")
	exec(t, slow, "INSERT INTO t VALUES (1)") // keeps the stop waiting

	n1.submitOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(1, 20)})
	n1.awaitReport("that nobody may begin to write", func(pgcluster.Report) bool {
		return query[string](t, other, "SHOW default_transaction_read_only") == "on"
	})
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(1, 21), Barrier: true, Open: true})
	exec(t, n1.connectService(), "INSERT INTO t VALUES (2)")
	exec(t, slow, "COMMIT")
	if now, _ := n1.postmasterPID(); now != pid {
		t.Errorf("postmaster %d became %d", pid, now)
	}
}

// A switchover continues as soon as the old primary has written its last WAL record, even if an unresponsive standby
// keeps the primary's processes from exiting.
func TestAgent_pledgesBeforeItsProcessesHaveEnded(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2, false)
	n1, n2 := nodes[0], nodes[1]
	exec(t, n1.connectService(), "CREATE TABLE t AS SELECT 1 AS v")
	postmaster, _ := n1.postmasterPID()
	receiver := query[int](t, n2.connectAdmin(), "SELECT pid FROM pg_stat_wal_receiver")
	if err := syscall.Kill(receiver, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	resume := func() error { return syscall.Kill(receiver, syscall.SIGCONT) }
	defer resume() //nolint:errcheck // it may have ended

	n1.submitOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 20), Upstream: "n2"}) // The suspended n2 cannot receive all WAL.
	r := n1.awaitReport("pledge", func(r pgcluster.Report) bool { return r.Shut() })
	if pid, ok := n1.postmasterPID(); !ok || pid != postmaster || !r.Ending || r.Down() {
		t.Errorf("the report shows no processes, although the server has not exited: %+v", r)
	}
	if r.Recruited != 2 || !r.PositionKnown || r.Role != pgcluster.RolePrimary {
		t.Errorf("stopped primary reports %+v", r)
	}
	if err := resume(); err != nil {
		t.Fatal(err)
	}
	end := n1.awaitReport("end", pgcluster.Report.Down)
	if end.Position != r.Position || end.Recruited != 2 {
		t.Errorf("ended at %v with pledge %d, want %v and 2", end.Position, end.Recruited, r.Position)
	}
	n2.awaitReport("the last record", func(r pgcluster.Report) bool { return r.Position == end.Position })
}

// A logical replication client that has not confirmed all changes would block a clean shutdown. The agent must still
// stop the server cleanly.
func TestAgent_stopsCleanlyUnderALogicalReader(t *testing.T) {
	t.Parallel()
	for _, kind := range []pgcluster.OrderKind{pgcluster.OrderStop, pgcluster.OrderRecruit} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			checkCleanStop(t, kind)
		})
	}
}

func checkCleanStop(t *testing.T, kind pgcluster.OrderKind) {
	t.Helper()
	nodes := newNodesWith(t, 1, func(o *agent.Options) { o.Settings["wal_level"] = "logical" })
	initCluster(nodes, false)
	n1 := nodes[0]
	conn := n1.connect(agent.AdminRole, n1.opts.Secrets.Admin, agent.Database)
	exec(t, conn, "SELECT pg_create_logical_replication_slot('feed', 'test_decoding')")
	exec(t, n1.connectService(), "CREATE TABLE t AS SELECT 1 AS v")
	streamWithoutConfirming(t, n1, "feed")

	r := n1.runOrder(pgcluster.Order{Kind: kind, Stamp: stamp(2, 20)})
	if r.Process != pgcluster.ProcessStopped || !r.PositionKnown || r.Recruited != 2 {
		t.Errorf("stopped primary reports %+v", r)
	}
}

// streamWithoutConfirming streams from a logical slot until the server ends the connection. It sends status updates but
// never confirms a position. It returns after the first WAL data has arrived.
func streamWithoutConfirming(t *testing.T, n *node, slot string) {
	t.Helper()
	conn, err := pgconn.Connect(t.Context(), n.dsn(agent.AdminRole, n.opts.Secrets.Admin, agent.Database)+" replication=database")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	came, ended := make(chan struct{}), make(chan struct{})
	t.Cleanup(func() {
		cancel()
		<-ended
		_ = conn.Close(context.WithoutCancel(ctx))
	})
	conn.Frontend().Send(&pgproto3.Query{String: fmt.Sprintf("START_REPLICATION SLOT %s LOGICAL 0/0", slot)})
	if err := conn.Frontend().Flush(); err != nil {
		close(ended)
		t.Fatal(err)
	}
	go func() {
		defer close(ended)
		const statusUpdate = 1 + 3*8 + 8 + 1 // All positions in the message are 0, so it confirms nothing.
		alive := append([]byte{'r'}, make([]byte, statusUpdate-1)...)
		for first := true; ; {
			m, err := conn.ReceiveMessage(ctx)
			if err != nil {
				return
			}
			data, ok := m.(*pgproto3.CopyData)
			if !ok {
				continue
			}
			if first && data.Data[0] == 'w' {
				first = false
				close(came)
			}
			conn.Frontend().Send(&pgproto3.CopyData{Data: alive})
			if err := conn.Frontend().Flush(); err != nil {
				return
			}
		}
	}()
	select {
	case <-came:
	case <-ended:
		t.Fatal("the server ended the reader")
	}
}
