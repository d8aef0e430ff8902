package simulation_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/faulttest"
)

// An application inserts rows until three equal disks are full, and keeps retrying. The primary must stay, and the operator must be
// able to drop the table without enlarging a disk.
func TestF30_AllDisksFull(t *testing.T) { //nolint:paralleltest // one cluster at a time
	slow(t)
	b := dedicated(t, &bed{prepare: mountTmpfs("pg", "900M"), cleanUp: unmountAll})
	const insert = `INSERT INTO bulk SELECT repeat('x', 1000) FROM (SELECT generate_series(1, %d)) AS g`
	r := b.runUnderLoad(t, faulttest.Rules{MayFail: true, Rate: 20, Patience: 2 * faultTimeout}, func(ctx context.Context, s *simulation.Session) error {
		primary, err := s.Cluster.Primary(ctx)
		if err != nil {
			return err
		}
		f := flood{s, primary}
		if err := f.administer(ctx, "xpd", `CREATE ROLE shop LOGIN PASSWORD 'shop'`, `CREATE DATABASE shop OWNER shop`); err != nil {
			return err
		}
		if err := f.fillAndDrop(ctx, "one endless statement", fmt.Sprintf(insert, 1<<30), f.checkReadOnly); err != nil {
			return err
		}
		return f.fillAndDrop(ctx, "explicit read-write transactions", "BEGIN READ WRITE; "+fmt.Sprintf(insert, 2000)+"; COMMIT", f.checkLocked)
	})
	faulttest.ExpectMove(t, r, false)
}

// flood fills the disks of a cluster through the database shop.
type flood struct {
	*simulation.Session

	primary pgcluster.NodeID
}

// fillAndDrop repeats sql until it fails, calls check, and drops the table while the application is still retrying.
func (f flood) fillAndDrop(ctx context.Context, name, sql string, check func(context.Context) error) error {
	return f.Disturb(ctx, "F30 all disks full by "+name, func(ctx context.Context) error {
		if err := f.runAsShop(ctx, `CREATE TABLE bulk (filler text) WITH (autovacuum_enabled = off)`); err != nil {
			return err
		}
		var application sync.WaitGroup
		var failures atomic.Int64
		writing, stop := context.WithCancel(ctx)
		defer application.Wait()
		defer stop()
		application.Go(func() {
			for writing.Err() == nil {
				// Standbys recycle WAL in bursts, so the restriction can end again before the disks are really full.
				if err := f.runAsShop(writing, sql); err == nil || isTerminated(err) {
					failures.Store(0)
				} else if failures.Add(1) == 1 {
					f.Say("the application gets: %v", err)
				}
				if failures.Load() > 0 {
					_ = f.Hold(writing, 100*time.Millisecond) // Only the end of writing interrupts the pause.
				}
			}
		})
		// These failures outlast the time after which a primary with a full disk is replaced.
		if err := testkit.Until(ctx, "the disks to fill", func() bool { return failures.Load() >= 80 }); err != nil {
			return err
		}
		checked := check(ctx)
		err := pollQuickly(ctx, "the table to be dropped", func() (bool, error) {
			err := f.administer(ctx, "shop", `SET default_transaction_read_only = off`, `DROP TABLE bulk`)
			if isTerminated(err) { // A new restriction has begun during the drop.
				return false, nil
			}
			return true, err
		})
		if err != nil || checked != nil {
			return errors.Join(checked, err)
		}
		f.Repaired()
		if err := f.Cluster.WaitReady(ctx); err != nil {
			return err
		}
		return pollQuickly(ctx, "the application to write again", func() (bool, error) {
			return f.runAsShop(ctx, `CREATE TABLE resumed (); DROP TABLE resumed`) == nil, nil
		})
	})
}

func isTerminated(err error) bool {
	pgErr, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pgErr.Code == pgerrcode.AdminShutdown
}

// checkReadOnly checks that reads and xpd's own writes continue, and that even a crash does not move the primary.
func (f flood) checkReadOnly(ctx context.Context) error {
	if err := f.checkStatus(ctx, "read-only"); err != nil {
		return err
	}
	if err := errors.Join(f.runAsShop(ctx, `SELECT FROM bulk LIMIT 1`), f.AwaitEnrolment(ctx, time.Now())); err != nil {
		return err
	}
	before, err := f.Cluster.Status(ctx, f.primary)
	if err != nil {
		return err
	}
	if err := f.Cluster.KillPostgres(f.primary); err != nil {
		return err
	}
	st, err := f.Cluster.WaitStatus(ctx, "a new epoch", func(st failover.Status) bool { return st.Epoch > before.Epoch && st.Op == nil })
	if err != nil || st.Primary != f.primary {
		return errors.Join(fmt.Errorf("after a crash of %s, the primary is %s", f.primary, st.Primary), err)
	}
	return nil
}

func (f flood) checkLocked(ctx context.Context) error {
	if err := f.checkStatus(ctx, "rejects all clients"); err != nil {
		return err
	}
	if err := f.runAsShop(ctx, `SELECT`); err == nil || !strings.Contains(err.Error(), "pg_hba.conf") {
		return errors.Join(errors.New("the application is not rejected by pg_hba.conf"), err)
	}
	return nil
}

// checkStatus checks that the primary has not moved, that all standbys stream, and that the status names the restriction.
func (f flood) checkStatus(ctx context.Context, restriction string) error {
	st, err := f.Cluster.Status(ctx, f.primary)
	if err != nil {
		return err
	}
	f.Say("writes: %s", st.Writes)
	broken := slices.ContainsFunc(st.Nodes, func(n failover.NodeStatus) bool { return n.ID != f.primary && n.State != failover.StateStreaming })
	if st.Primary != f.primary || broken || !strings.Contains(st.Writes, restriction) {
		return fmt.Errorf("want the primary %s, streaming standbys and %q, but the status is %+v", f.primary, restriction, st)
	}
	return nil
}

func (f flood) runAsShop(ctx context.Context, sql string) error {
	members := f.Cluster.Members()
	m := members[slices.IndexFunc(members, func(m pgcluster.Member) bool { return m.ID == f.primary })]
	conn, err := pgx.Connect(ctx, "postgres://shop:shop@"+m.PGAddr()+"/shop")
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	_, err = conn.Exec(ctx, sql)
	return err
}

// administer runs statements through the primary's socket, as pgctl psql does.
func (f flood) administer(ctx context.Context, database string, statements ...string) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	first, err := f.Cluster.Admin(ctx, f.primary)
	if err != nil {
		return err
	}
	defer first.Close(context.WithoutCancel(ctx))
	config := first.Config()
	config.Database = database
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	for _, sql := range statements {
		if _, err := conn.Exec(ctx, sql); err != nil {
			return fmt.Errorf("%s: %w", sql, err)
		}
	}
	return nil
}
