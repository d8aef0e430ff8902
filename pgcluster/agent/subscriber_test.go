package agent_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// startSubscriber starts a PostgreSQL server that subscribes to the table t on whichever node is the writable primary.
func startSubscriber(t *testing.T, nodes []*node) *pgtest.Cluster {
	t.Helper()
	var hosts, ports []string
	for _, n := range nodes {
		hosts, ports = append(hosts, n.member.Host), append(ports, itoa(n.member.PGPort))
	}
	primary := nodes[0].connectAdminToXpd()
	exec(t, primary, "CREATE TABLE t (id int PRIMARY KEY, pad text)")
	exec(t, primary, "CREATE PUBLICATION feed FOR TABLE t")
	exec(t, primary, "SELECT pg_create_logical_replication_slot('feed', 'pgoutput')")
	reader := pgtest.NewCluster(t, 1)
	reader.Exec(0, "CREATE TABLE t (id int PRIMARY KEY, pad text, w int)")
	reader.Exec(0, fmt.Sprintf("CREATE SUBSCRIPTION feed CONNECTION 'host=%s port=%s user=%s password=%s dbname=%s target_session_attrs=read-write' "+
		"PUBLICATION feed WITH (create_slot = false, copy_data = false)",
		strings.Join(hosts, ","), strings.Join(ports, ","), agent.AdminRole, nodes[0].opts.Secrets.Admin, agent.Database))
	return reader
}

// The primary fails after it has sent its subscriber more WAL than any standby has. The subscriber continues with the
// new primary and receives all later writes.
func TestAgent_subscriptionContinues(t *testing.T) {
	t.Parallel()
	skipUnlessSupported(t, !testedVersion(t).DecodesOnStandby)
	nodes := newNodesWith(t, 3, func(o *agent.Options) {
		o.Secrets.Admin = "admin"
		o.Settings["wal_level"], o.Settings["xpd.copy_logical_slots"] = "logical", "on"
	})
	initCluster(nodes, true)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	reader := startSubscriber(t, nodes)
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderRestart, Stamp: stamp(1, 20), Restart: 1})

	// The column w is added and dropped around each row, so decoding with the wrong catalog snapshot gives a wrong
	// value in w.
	last := 0
	write := func(n *node) {
		conn := n.connectAdminToXpd()
		defer conn.Close(t.Context())
		last += 2
		exec(t, conn, "ALTER TABLE t ADD COLUMN w int")
		exec(t, conn, "INSERT INTO t (id, w) VALUES ($1, $1)", last)
		exec(t, conn, "ALTER TABLE t DROP COLUMN w")
		exec(t, conn, "INSERT INTO t (id) VALUES ($1)", last+1)
	}
	n2.awaitReport("a copy of the slot that is good", func(r pgcluster.Report) bool {
		write(n1)
		exec(t, n1.connectAdminToXpd(), "CHECKPOINT")
		return slices.Equal(r.CopiedSlots, []string{"feed"})
	})

	// From here on, the primary's commits reach the subscriber but no standby.
	for i, n := range nodes[1:] {
		n.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(2, uint64(20+i))})
	}
	pgtest.ExecInBackground(t, n1.connectAdminToXpd(), "INSERT INTO t SELECT 0, string_agg(md5(i::text), '') FROM generate_series(1, 10000) i")
	reader.WaitUntil(0, "SELECT EXISTS (SELECT FROM t WHERE id = 0)")
	n1.stopAgent(false)
	n1.kill9()
	n1.startAgent() // Without an order, the agent does not start PostgreSQL.

	promoteStandby(t, 2, n2, n3)
	for range 5 {
		write(n2)
	}
	// Advance the WAL well past any position that the subscriber could skip to.
	exec(t, n2.connectAdminToXpd(), "SELECT pg_logical_emit_message(false, 'test', repeat('.', 16000000))")
	write(n2)
	reader.WaitUntil(0, "SELECT EXISTS (SELECT FROM t WHERE id = $1)", last+1)
	conn, err := pgx.Connect(t.Context(), reader.DSN(0))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	const wrong = `SELECT coalesce(array_agg(i), '{}') FROM generate_series(2, $1::int) i LEFT JOIN t ON id = i
WHERE id IS NULL OR w IS DISTINCT FROM CASE i % 2 WHEN 0 THEN i END`
	if got := query[[]int](t, conn, wrong, last+1); len(got) != 0 {
		t.Errorf("among rows 2 to %d, these are missing or wrong on the subscriber: %v", last+1, got)
	}
}
