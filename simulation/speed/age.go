package speed

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/poll"
)

// AgeSetting is the PostgreSQL setting that Age requires. Without it, PostgreSQL retains half a gigabyte of WAL before
// it recycles a segment.
const AgeSetting = "wal_keep_size=0"

// Age brings a new cluster into the steady state of one that has run for an hour, in which PostgreSQL recycles WAL
// segments. Before that state, a commit occasionally waits for a node to create a new segment.
func (b *Bench) Age(ctx context.Context) error {
	const files = 32
	b.logf("Writing WAL until PostgreSQL recycles its segments …")
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for range files {
		if _, err := b.admin.Exec(ctx, `SELECT pg_logical_emit_message(true, 'xpd.bench', ''), pg_switch_wal()`); err != nil {
			return fmt.Errorf("switch to a new WAL segment: %w", err)
		}
	}
	// recycledSQL counts the recycled segments, which lie beyond the current LSN. A segment's name consists of its timeline and two
	// parts of its position.
	const recycledSQL = `
SELECT count(*) FROM pg_ls_waldir()
WHERE CASE WHEN name ~ '^[0-9A-F]{24}$' THEN ('x' || substr(name, 9, 8))::bit(32)::int8 * 4294967296 + ('x' || substr(name, 17))::bit(32)::int8 * size END
	> CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END - '0/0'`
	err := poll.Until(ctx, time.Second, func(ctx context.Context) (bool, error) { // replication slots release WAL within seconds
		fewest := files
		err := b.checkpoint(ctx, func(conn *pgx.Conn) error {
			var recycled int
			err := conn.QueryRow(ctx, recycledSQL).Scan(&recycled)
			fewest = min(fewest, recycled)
			return err
		})
		return fewest >= files*3/4, err
	})
	if err != nil {
		return fmt.Errorf("wait for PostgreSQL to recycle WAL segments (--young skips this step): %w", err)
	}
	return nil
}

// checkpoint runs a checkpoint on every node, and then calls inspect with a connection to that node.
func (b *Bench) checkpoint(ctx context.Context, inspect func(*pgx.Conn) error) error {
	if _, err := b.admin.Exec(ctx, `CHECKPOINT`); err != nil {
		return err
	}
	err := poll.Until(ctx, 50*time.Millisecond, func(ctx context.Context) (replayed bool, err error) {
		const sql = `SELECT coalesce(bool_and(replay_lsn > checkpoint_lsn), $1) FROM pg_stat_replication, pg_control_checkpoint()`
		err = b.admin.QueryRow(ctx, sql, len(b.Cluster.Members()) == 1).Scan(&replayed)
		return replayed, err
	})
	if err != nil {
		return err
	}
	for _, m := range b.Cluster.Members() {
		conn, err := b.Cluster.Admin(ctx, m.ID)
		if err != nil {
			return err
		}
		if _, err = conn.Exec(ctx, `CHECKPOINT`); err == nil {
			err = inspect(conn)
		}
		if err := errors.Join(err, conn.Close(ctx)); err != nil {
			return err
		}
	}
	return nil
}
