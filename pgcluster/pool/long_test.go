package pool_test

import (
	"context"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/pool"
)

// observation records the node on which a read ran, and the number of rows that the read saw.
type observation struct {
	Node    string
	Written int
}

func observeRows(ctx context.Context, c *pgx.Conn) (w observation, err error) {
	err = c.QueryRow(ctx, "SELECT current_setting('cluster_name'), count(*) FROM written").Scan(&w.Node, &w.Written)
	return w, err
}

// A long read prefers a standby and sees every earlier commit. If its standby lags or fails, the read is retried on
// another node.
func TestReadLong(t *testing.T) {
	t.Parallel()
	c := pgtest.NewCluster(t, 3)
	p := startPoolsWith(t, c, func(o *pool.Options) {
		o.Standbys = func(_ context.Context, at pool.Target) []pgcluster.NodeID {
			return slices.DeleteFunc([]pgcluster.NodeID{"n3", "n2", "n1"}, func(id pgcluster.NodeID) bool { return id == at.Node })
		}
	})
	p.Retarget(openTarget(1, c, 0))
	written := 0
	// read writes one more row, calls ReadLong, and returns an observation for each attempt. During the first attempt,
	// read calls disturb and then runs the SQL that disturb returns.
	read := func(disturb func(*pgx.Conn) string) (tries []observation) {
		t.Helper()
		written++
		if err := p.Do(t.Context(), insertRow(written, nil)); err != nil {
			t.Fatal(err)
		}
		err := p.ReadLong(t.Context(), "written", func(ctx context.Context, conn *pgx.Conn) error {
			return pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly}, func(tx pgx.Tx) error {
				w, err := observeRows(ctx, tx.Conn())
				if tries = append(tries, w); err != nil || len(tries) > 1 || disturb == nil {
					return err
				}
				_, err = tx.Exec(ctx, disturb(tx.Conn()))
				return err
			})
		})
		if err != nil {
			t.Errorf("ReadLong() = %v", err)
		}
		return tries
	}
	check := func(when string, got []observation, nodes ...string) {
		t.Helper()
		want := make([]observation, len(nodes))
		for i, n := range nodes {
			want[i] = observation{n, written}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: read %v, want %v", when, got, want)
		}
	}

	check("with standbys", read(nil), "n3")

	// Vacuum must keep the old row versions during the read. Otherwise the replay of their removal would wait and then
	// cancel the read.
	check("while rows are removed", read(func(*pgx.Conn) string {
		c.Exec(0, "UPDATE written SET x = -x")
		c.Exec(0, "UPDATE written SET x = -x")
		c.Exec(0, "VACUUM written")
		c.Exec(0, "CREATE TABLE after_vacuum ()")
		c.WaitUntil(2, "SELECT to_regclass('after_vacuum') IS NOT NULL")
		return "SELECT FROM written"
	}), "n3")

	c.Exec(2, "SELECT pg_wal_replay_pause()")
	c.WaitUntil(2, "SELECT pg_get_wal_replay_pause_state() = 'paused'")
	check("behind", read(nil), "n2")
	c.Exec(2, "SELECT pg_wal_replay_resume()")

	// A read that still causes a recovery conflict is canceled and retried on another node.
	c.Exec(2, "ALTER SYSTEM SET max_standby_streaming_delay = 0")
	c.Exec(2, "SELECT pg_reload_conf()")
	c.Exec(0, "CREATE TABLE other ()")
	check("in the way of the replay", read(func(conn *pgx.Conn) string {
		if _, err := conn.Exec(t.Context(), "SELECT FROM other"); err != nil {
			t.Error(err)
		}
		c.Exec(0, "DROP TABLE other")
		return "SELECT pg_sleep(60)"
	}), "n3", "n2")

	check("killed", read(func(*pgx.Conn) string {
		c.Kill9(2)
		return "SELECT FROM written"
	}), "n3", "n2")

	// After a failover, the attempt from the old epoch is discarded and the read runs again.
	c.Start(2)
	c.WaitUntil(0, "SELECT count(*) = 2 FROM pg_stat_replication WHERE state = 'streaming' AND replay_lsn = pg_current_wal_lsn()")
	check("over a failover", read(func(*pgx.Conn) string {
		c.Kill9(0)
		c.Promote(1)
		c.Follow(2, 1)
		p.Retarget(openTarget(2, c, 1))
		return "SELECT pg_sleep(60)"
	}), "n3", "n3")

	c.Hang(2)
	check("hanging", read(nil), "n2")

	c.Kill9(2)
	check("without a standby", read(nil), "n2")
}
