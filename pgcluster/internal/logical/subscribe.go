package logical

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
)

// subscriptionSQL is that of the current database, on To.
const subscriptionSQL = `pg_subscription WHERE subname = '@@' AND subdbid = (SELECT oid FROM pg_database WHERE datname = current_database())`

// pair is one database on both servers.
type pair struct {
	Stream

	database string
	from, to *pgx.Conn
}

// pairsAtOnce bounds the sessions that a step takes of each server.
const pairsAtOnce = 4

// eachPair runs do for the databases that both servers have, and returns what is to be said of the others.
func (s Stream) eachPair(ctx context.Context, do func(context.Context, pair) error) (gaps []string, err error) {
	there, err := s.From.databases(ctx)
	if err != nil {
		return nil, err
	}
	here, err := s.To.databases(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range here {
		if !slices.Contains(there, name) {
			gaps = append(gaps, "database "+name+" was dropped")
		}
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(pairsAtOnce)
	for _, name := range there {
		if !slices.Contains(here, name) {
			gaps = append(gaps, "database "+name+" is new")
			continue
		}
		g.Go(func() error {
			err := s.From.within(ctx, name, func(from *pgx.Conn) error {
				return s.To.within(ctx, name, func(to *pgx.Conn) error { return do(ctx, pair{s, name, from, to}) })
			})
			if err != nil {
				return fmt.Errorf("database %s: %w", name, err)
			}
			return nil
		})
	}
	return gaps, g.Wait()
}

// Subscribe has To apply what From commits after a position, which is where To's data end. It is
// 0 if nothing was written between then and Publish. Of a stream that runs it only renews Source.
func (s Stream) Subscribe(ctx context.Context, after pgcluster.LSN) error {
	if _, err := s.eachPair(ctx, func(ctx context.Context, p pair) error { return p.subscribe(ctx, after) }); err != nil {
		return fmt.Errorf("subscribe to changes: %w", err)
	}
	return nil
}

func (p pair) subscribe(ctx context.Context, after pgcluster.LSN) error {
	slot, err := p.slot(ctx, p.from)
	if err != nil {
		return err
	}
	source := p.Source(p.database)
	// It is enabled last, so one that is disabled has applied nothing.
	runs, err := ask[bool](ctx, p.to, p.sql(`SELECT EXISTS (SELECT FROM `+subscriptionSQL+` AND subenabled)`))
	if err != nil {
		return err
	}
	if runs {
		return run(ctx, p.to, p.sql(`SELECT format('ALTER SUBSCRIPTION @@ CONNECTION %L', $1::text) FROM `+subscriptionSQL+` AND subconninfo <> $1`), source)
	}
	if after != 0 && after < slot.confirmed {
		return fmt.Errorf("%w: the copy ends at %s, and changes are kept from %s on", ErrBroken, after, slot.confirmed)
	}
	if err := p.unsubscribe(ctx, p.to); err != nil { // also what a copy of From has of the publication
		return err
	}
	err = pgx.BeginFunc(ctx, p.to, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, p.sql(commonSQL)); err != nil {
			return err
		}
		if err := run(ctx, p.to, muteSQL); err != nil {
			return err
		}
		return p.keepBaseline(ctx, tx)
	})
	if err != nil {
		return err
	}
	err = run(ctx, p.to, p.sql(`SELECT format('CREATE SUBSCRIPTION @@ CONNECTION %L PUBLICATION @@
WITH (enabled = false, create_slot = false, copy_data = false, streaming = off, slot_name = %L)', $1::text, $2::text)`), source, slot.name)
	if err == nil && after != 0 {
		_, err = p.to.Exec(ctx, p.sql(`SELECT pg_replication_origin_advance('pg_' || oid, $1::text::pg_lsn) FROM `+subscriptionSQL), after.String())
	}
	if err == nil {
		_, err = p.to.Exec(ctx, p.sql(`ALTER SUBSCRIPTION @@ ENABLE`))
	}
	return err
}

// run carries out the statements that a query returns.
func run(ctx context.Context, conn *pgx.Conn, query string, args ...any) error {
	statements, err := texts(ctx, conn, query, args...)
	for _, sql := range statements {
		if err == nil {
			_, err = conn.Exec(ctx, sql)
		}
	}
	return err
}

// Unsubscribe removes all of the stream from To. From is not needed.
func (s Stream) Unsubscribe(ctx context.Context) error {
	if err := s.To.each(ctx, func(_ string, conn *pgx.Conn) error { return s.unsubscribe(ctx, conn) }); err != nil {
		return fmt.Errorf("end the subscription to changes: %w", err)
	}
	return nil
}

func (s Stream) unsubscribe(ctx context.Context, conn *pgx.Conn) error {
	err := run(ctx, conn, s.sql(`
SELECT unnest(ARRAY['ALTER SUBSCRIPTION @@ DISABLE', 'ALTER SUBSCRIPTION @@ SET (slot_name = NONE)', 'DROP SUBSCRIPTION @@']) FROM `+subscriptionSQL))
	if err == nil {
		err = s.unmute(ctx, conn)
	}
	if err == nil {
		_, err = conn.Exec(ctx, s.sql(forgetSQL))
	}
	return err
}

func inUse(err error) bool {
	refusal, ok := errors.AsType[*pgconn.PgError](err)
	return ok && refusal.Code == pgerrcode.ObjectInUse
}

// CatchUp returns once To has all that From had committed when it was called.
func (s Stream) CatchUp(ctx context.Context) error {
	_, err := s.eachPair(ctx, func(ctx context.Context, p pair) error {
		if err := p.catchUp(ctx); err != nil {
			return err
		}
		return p.passTransactions(ctx) // so that few are left for Settle
	})
	if err != nil {
		return fmt.Errorf("catch up: %w", err)
	}
	return nil
}

// ErrStuck says that a change has failed on To again and again. Only its log says why.
var ErrStuck = errors.New("a change cannot be applied")

// catchUp sends a mark after the changes: commits are applied in their order.
func (p pair) catchUp(ctx context.Context) error {
	if _, err := p.whole(ctx); err != nil {
		return err
	}
	if err := run(ctx, p.to, pathsSQL); err != nil {
		return err
	}
	mark, err := ask[int64](ctx, p.from, p.sql(`UPDATE @@.mark SET n = n + 1 RETURNING n`))
	if err != nil {
		return err
	}
	const looksPerCheck, tries = 100, 5
	failuresSQL := p.sql(`SELECT apply_error_count FROM pg_stat_subscription_stats WHERE subid = (SELECT oid FROM ` + subscriptionSQL + `)`)
	failed, err := ask[int64](ctx, p.to, failuresSQL)
	if err != nil {
		return err
	}
	looks := 0
	return poll.Until(ctx, 3*time.Millisecond, func(ctx context.Context) (bool, error) {
		if looks++; looks%looksPerCheck == 0 {
			if _, err := p.whole(ctx); err != nil {
				return false, err
			}
			if now, err := ask[int64](ctx, p.to, failuresSQL); err != nil || now >= failed+tries {
				return false, cmp.Or(err, ErrStuck)
			}
		}
		return ask[bool](ctx, p.to, p.sql(`SELECT n >= $1 FROM @@.mark`), mark)
	})
}

// whole returns the slot if both ends are there, or else ErrBroken.
func (p pair) whole(ctx context.Context) (slot, error) {
	slot, err := p.slot(ctx, p.from)
	if err != nil {
		return slot, err
	}
	runs, err := ask[bool](ctx, p.to, p.sql(`SELECT EXISTS (SELECT FROM `+subscriptionSQL+` AND subenabled)`))
	if err == nil && !runs {
		err = fmt.Errorf("%w: the subscription %s is gone or disabled", ErrBroken, p.name())
	}
	return slot, err
}
