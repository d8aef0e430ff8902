package simulation_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// The primary dies before and after the commit that starts an event partition, and likewise when a partition is dropped. The
// session's audit finds every acknowledged event exactly once, although the requests in flight are sent again.
func TestF01_PrimaryKilledWhilePartitionsChange(t *testing.T) { //nolint:paralleltest // a cluster needs the CPUs
	slow(t)
	const startSQL = `SELECT start_event_partition('event_empty'); SELECT start_event_partition('event_next')`
	const dropSQL = `SET LOCAL lock_timeout = '100ms'; DROP TABLE event_empty`
	c := clustertest.Start(t, localcluster.Options{}, "")
	r := faulttest.Run(t, c, faulttest.Rules{}, func(ctx context.Context, s *simulation.Session) error {
		for _, step := range []struct {
			sql    string
			commit bool
		}{{startSQL, false}, {startSQL, true}, {dropSQL, false}, {dropSQL, true}} {
			name := fmt.Sprintf("F1 at %.30q, committed: %t", step.sql, step.commit)
			if err := s.Disturb(ctx, name, func(ctx context.Context) error { return killAfterSQL(ctx, s, step.sql, step.commit) }); err != nil {
				return err
			}
			if err := s.AwaitEnrolment(ctx, time.Now()); err != nil {
				return err
			}
		}
		return nil
	})
	faulttest.ExpectMove(t, r, true)
}

// killAfterSQL runs sql in a transaction on the primary as xpd's role, and then kills the primary.
func killAfterSQL(ctx context.Context, s *simulation.Session, sql string, commit bool) error {
	primary, err := s.Cluster.Primary(ctx)
	if err != nil {
		return err
	}
	conn, err := s.Cluster.Admin(ctx, primary)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	var tx pgx.Tx
	err = pollQuickly(ctx, "the locks of the event table", func() (_ bool, err error) {
		if tx, err = conn.Begin(ctx); err != nil {
			return false, err
		}
		_, err = tx.Exec(ctx, `SET LOCAL ROLE xpd; SET LOCAL search_path = public; `+sql)
		if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgErr.Code == pgerrcode.LockNotAvailable {
			return false, tx.Rollback(ctx)
		}
		return true, err
	})
	if err == nil && commit {
		err = tx.Commit(ctx)
	}
	if err != nil {
		return err
	}
	return s.Failover(ctx, func() error { return s.Cluster.KillPostgres(primary) })
}
