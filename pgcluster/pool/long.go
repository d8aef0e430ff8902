package pool

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	catchUpTimeout = time.Second     // a standby that takes longer to catch up is skipped
	confirmTimeout = 5 * time.Second // the timeout of the barrier commit that confirms a standby's result
)

// flushSQL flushes all WAL written so far to the local disk, without waiting for a standby.
const flushSQL = `BEGIN; SET LOCAL synchronous_commit = local; ` + barrierSQL + `; COMMIT`

// ReadLong is like Read for expensive queries. It runs fn on a standby that has replayed everything that was committed
// when ReadLong was called. If that standby is unavailable or fails, it tries the other standbys and finally the
// primary. It returns a standby's result only once everything that fn may have seen will survive a failover. Reads are
// therefore monotonic.
//
// While fn runs, a transaction on the primary holds a snapshot and locks the tables, as if fn ran there. Replay on the
// standby, for which commits and failovers may wait, thus does not conflict with fn.
//
// The parameter tables lists the tables that fn reads, in the syntax of LOCK TABLE.
func (p *Pools) ReadLong(ctx context.Context, tables string, fn Func) error {
	l := longRead{pools: p, tables: tables, fn: fn, failed: map[pgcluster.NodeID]bool{}}
	return p.Read(ctx, l.run)
}

// longRead is one call of ReadLong.
type longRead struct {
	pools  *Pools
	tables string
	fn     Func
	failed map[pgcluster.NodeID]bool // standbys that have failed and are not tried again
}

// run is the Func that ReadLong passes to Read. It runs fn on a standby or, if none succeeds, on the primary. After a read on a
// standby, a barrier commit on the primary confirms that the data read is replicated.
func (l longRead) run(ctx context.Context, primary *pgx.Conn) error {
	st := l.pools.state.Load()
	done := false
	if standbys := l.standbys(ctx, st); len(standbys) > 0 {
		if _, err := primary.PgConn().Exec(ctx, flushSQL).ReadAll(); err != nil {
			return fmt.Errorf("cannot flush committed WAL on the primary: %w", err)
		}
		snapshotOptions := pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly}
		err := pgx.BeginTxFunc(ctx, primary, snapshotOptions, func(tx pgx.Tx) (err error) {
			done, err = l.tryStandbys(ctx, tx, st, standbys)
			return err
		})
		if err != nil {
			return err
		}
	}
	if !done {
		l.pools.metrics.longReads.WithLabelValues("primary").Inc()
		return l.fn(ctx, primary)
	}
	l.pools.metrics.longReads.WithLabelValues("standby").Inc()
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	if _, err := primary.Exec(ctx, barrierSQL); err != nil {
		return fmt.Errorf("cannot confirm that the data read from a standby is replicated: %w", err)
	}
	return nil
}

// standbys returns the standbys to try, in order of preference, and omits any standby that has already failed in this call.
func (l longRead) standbys(ctx context.Context, st *state) []*node {
	if l.pools.o.Standbys == nil {
		return nil
	}
	var out []*node
	for _, id := range l.pools.o.Standbys(ctx, st.Target) {
		if n := l.pools.node(id); n != nil && id != st.Node && !l.failed[id] {
			out = append(out, n)
		}
	}
	return out
}

// tryStandbys runs fn on each standby in turn until one returns a final result, and reports whether one did. It first locks
// the tables in tx, a transaction on the primary.
func (l longRead) tryStandbys(ctx context.Context, tx pgx.Tx, st *state, standbys []*node) (done bool, err error) {
	if _, err := tx.Exec(ctx, `LOCK TABLE `+l.tables+` IN ACCESS SHARE MODE`); err != nil {
		return false, fmt.Errorf("cannot lock the tables on the primary: %w", err)
	}
	var committed string
	if err := tx.QueryRow(ctx, `SELECT pg_current_wal_flush_lsn()::text`).Scan(&committed); err != nil {
		return false, fmt.Errorf("query the primary's WAL position: %w", err)
	}
	epochCtx, end := l.pools.whileCurrent(ctx, st)
	defer end()
	for _, n := range standbys {
		err := l.runOnStandby(epochCtx, n, committed)
		switch {
		case ctx.Err() != nil:
			return false, ctx.Err()
		case epochCtx.Err() != nil:
			return false, errRetargeted
		case !errors.Is(err, errStandbyFailed):
			return true, err
		}
		n.logger.InfoContext(ctx, "long read failed on this standby; retrying on another node", "error", err)
		l.failed[n.id] = true
	}
	return false, nil
}

// errStandbyFailed means that the read failed on this standby but may succeed on another node.
var errStandbyFailed = errors.New("the read failed on this standby")

// runOnStandby runs fn on a standby once the standby has replayed up to committed, the primary's flush LSN.
func (l longRead) runOnStandby(ctx context.Context, n *node, committed string) error {
	if !n.tryAcquireSlot() {
		return fmt.Errorf("%w: all connections are in use", errStandbyFailed)
	}
	defer n.releaseSlot()
	ready, cancel := context.WithTimeout(ctx, 2*catchUpTimeout) // a hanging standby does not respond at all
	defer cancel()
	s, err := n.acquireSession(ready, nil)
	if err != nil {
		return fmt.Errorf("%w: %w", errStandbyFailed, err)
	}
	defer n.releaseSession(s)
	if err := awaitReplay(ready, s.conn, committed); err != nil {
		return fmt.Errorf("%w: %w", errStandbyFailed, err)
	}
	if err = l.fn(ctx, s.conn); err != nil && (s.lost() || isNodeSpecificError(err)) {
		return fmt.Errorf("%w: %w", errStandbyFailed, err)
	}
	return err
}

// awaitReplay returns nil once a standby has replayed its WAL up to position.
func awaitReplay(ctx context.Context, c *pgx.Conn, position string) error {
	const sql = `SELECT pg_is_in_recovery(), coalesce(pg_last_wal_replay_lsn() >= $1::text::pg_lsn, false)`
	tick := time.NewTicker(catchUpTimeout / 100)
	defer tick.Stop()
	for deadline := time.Now().Add(catchUpTimeout); ; {
		var standby, replayed bool
		if err := c.QueryRow(ctx, sql, position).Scan(&standby, &replayed); err != nil {
			return fmt.Errorf("query the standby's replay position: %w", err)
		}
		switch {
		case !standby:
			return errors.New("the node is no longer a standby")
		case replayed:
			return nil
		case time.Now().After(deadline):
			return errors.New("the standby's replay lag is too high")
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

// isNodeSpecificError reports whether a server error may not occur on another node, as with a recovery conflict, a
// shutdown or a full disk. Data exceptions and statement timeouts apply to all nodes.
func isNodeSpecificError(err error) bool {
	pgErr, ok := errors.AsType[*pgconn.PgError](err)
	return ok && !pgerrcode.IsDataException(pgErr.Code) && pgErr.Code != pgerrcode.QueryCanceled
}

// whileCurrent returns a context that ends with ctx, or as soon as the primary's node or epoch differs from that in st.
func (p *Pools) whileCurrent(ctx context.Context, st *state) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	p.active.Go(func() {
		defer cancel()
		for now := st; now.samePrimary(st); now = p.state.Load() {
			select {
			case <-now.changed:
			case <-ctx.Done():
				return
			}
		}
	})
	return ctx, cancel
}
