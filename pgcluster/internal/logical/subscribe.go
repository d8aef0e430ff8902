package logical

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
)

// subscriptionSQL is a FROM and WHERE fragment that selects the current database's subscription on the target server (To).
// In all SQL of this file, Stream.sql replaces @@ with the stream's name.
const subscriptionSQL = `pg_subscription WHERE subname = '@@' AND subdbid = (SELECT oid FROM pg_database WHERE datname = current_database())`

// pair holds connections to the same database on the source server (From) and on the target server (To).
type pair struct {
	Stream

	database string
	from, to *pgx.Conn
}

// maxConcurrentPairs limits the sessions that forEachPair opens on each server.
const maxConcurrentPairs = 4

// forEachPair runs do for each database that both servers have. For each other database, gaps has the reason why that
// database cannot be replicated.
func (s Stream) forEachPair(ctx context.Context, do func(context.Context, pair) error) (gaps []string, err error) {
	names, gaps, err := s.matchDatabases(ctx)
	if err != nil {
		return nil, err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxConcurrentPairs)
	for _, name := range names {
		g.Go(func() error {
			err := s.From.withConn(ctx, name, func(from *pgx.Conn) error {
				return s.To.withConn(ctx, name, func(to *pgx.Conn) error { return do(ctx, pair{s, name, from, to}) })
			})
			if err != nil {
				return fmt.Errorf("database %s: %w", name, err)
			}
			return nil
		})
	}
	return gaps, g.Wait()
}

// Subscribe makes To apply the commits of From that follow after, the LSN at which To's data ends. Pass 0 if nothing
// was written between that point and Publish. If the stream already runs, Subscribe only updates the connection string
// from Source.
func (s Stream) Subscribe(ctx context.Context, after pgcluster.LSN) error {
	if _, err := s.forEachPair(ctx, func(ctx context.Context, p pair) error { return p.subscribe(ctx, after) }); err != nil {
		return fmt.Errorf("subscribe to changes: %w", err)
	}
	return nil
}

func (p pair) subscribe(ctx context.Context, after pgcluster.LSN) error {
	slot, err := p.readSlot(ctx, p.from)
	if err != nil {
		return err
	}
	// Enabling is the last step, so a disabled subscription has applied nothing.
	enabled, err := queryValue[bool](ctx, p.to, p.sql(`SELECT EXISTS (SELECT FROM `+subscriptionSQL+` AND subenabled)`))
	if err != nil {
		return err
	}
	if enabled {
		return p.updateConninfo(ctx)
	}
	if after != 0 && after < slot.confirmed {
		return fmt.Errorf("%w: the target server's data ends at LSN %s, but the replication slot retains changes only from LSN %s", ErrBroken, after, slot.confirmed)
	}
	if err := p.unsubscribe(ctx, p.to); err != nil { // This also removes the publication objects that To inherited as a copy of From.
		return err
	}
	err = pgx.BeginFunc(ctx, p.to, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, p.sql(commonSQL)); err != nil {
			return err
		}
		if err := execGenerated(ctx, p.to, muteSQL); err != nil {
			return err
		}
		return p.saveBaseline(ctx, tx)
	})
	if err != nil {
		return err
	}
	err = execGenerated(ctx, p.to, p.sql(`SELECT format('CREATE SUBSCRIPTION @@ CONNECTION %L PUBLICATION @@
WITH (enabled = false, create_slot = false, copy_data = false, streaming = off, slot_name = %L)', $1::text, $2::text)`), p.Source(p.database), slot.name)
	if err == nil && after != 0 {
		_, err = p.to.Exec(ctx, p.sql(`SELECT pg_replication_origin_advance('pg_' || oid, $1::text::pg_lsn) FROM `+subscriptionSQL), after.String())
	}
	if err == nil {
		_, err = p.to.Exec(ctx, p.sql(`ALTER SUBSCRIPTION @@ ENABLE`))
	}
	return err
}

// updateConninfo updates the subscription's connection string after a change of primary or of the database's name.
func (p pair) updateConninfo(ctx context.Context) error {
	return execGenerated(ctx, p.to, p.sql(`SELECT format('ALTER SUBSCRIPTION @@ CONNECTION %L', $1::text) FROM `+subscriptionSQL+` AND subconninfo <> $1`), p.Source(p.database))
}

// execGenerated runs a query and then executes each statement that the query returns.
func execGenerated(ctx context.Context, conn *pgx.Conn, query string, args ...any) error {
	statements, err := queryStrings(ctx, conn, query, args...)
	for _, sql := range statements {
		if err == nil {
			_, err = conn.Exec(ctx, sql)
		}
	}
	return err
}

// Unsubscribe removes the stream's objects from To. It does not connect to From.
func (s Stream) Unsubscribe(ctx context.Context) error {
	if err := s.To.forEachDatabase(ctx, database.isReplicated, func(conn *pgx.Conn) error { return s.unsubscribe(ctx, conn) }); err != nil {
		return fmt.Errorf("remove the subscription: %w", err)
	}
	return nil
}

func (s Stream) unsubscribe(ctx context.Context, conn *pgx.Conn) error {
	err := execGenerated(ctx, conn, s.sql(`
SELECT unnest(ARRAY['ALTER SUBSCRIPTION @@ DISABLE', 'ALTER SUBSCRIPTION @@ SET (slot_name = NONE)', 'DROP SUBSCRIPTION @@']) FROM `+subscriptionSQL))
	if err == nil {
		err = s.unmute(ctx, conn)
	}
	if err == nil {
		err = s.dropObjects(ctx, conn)
	}
	return err
}

func isObjectInUse(err error) bool {
	pgErr, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pgErr.Code == pgerrcode.ObjectInUse
}

// CatchUp waits until To has applied everything that From had committed at the time of the call.
func (s Stream) CatchUp(ctx context.Context) error {
	_, err := s.forEachPair(ctx, func(ctx context.Context, p pair) error {
		if err := p.catchUp(ctx); err != nil {
			return err
		}
		return p.advanceTransactionID(ctx) // This leaves Finalize few transaction IDs to consume.
	})
	if err != nil {
		return fmt.Errorf("failed while waiting for logical replication to catch up: %w", err)
	}
	return nil
}

// ErrStuck means that a change has failed repeatedly on To. Only To's server log has the reason.
var ErrStuck = errors.New("a replicated change cannot be applied")

// catchUp increments a marker row on From and waits for the new value on To. Commits are applied in order, so all
// earlier changes have then arrived.
func (p pair) catchUp(ctx context.Context) error {
	if _, err := p.checkIntact(ctx); err != nil {
		return err
	}
	if err := execGenerated(ctx, p.to, setSearchPathsSQL); err != nil {
		return err
	}
	mark, err := queryValue[int64](ctx, p.from, p.sql(`UPDATE @@.mark SET n = n + 1 RETURNING n`))
	if err != nil {
		return err
	}
	if err := p.addEnumValues(ctx); err != nil {
		return err
	}
	failed, err := queryValue[int64](ctx, p.to, p.sql(failuresSQL))
	if err != nil {
		return err
	}
	const pollsPerCheck = 100
	polls := 0
	return poll.Until(ctx, 3*time.Millisecond, func(ctx context.Context) (bool, error) {
		if polls++; polls%pollsPerCheck == 0 {
			if failed, err = p.checkFailures(ctx, failed); err != nil {
				return false, err
			}
		}
		return queryValue[bool](ctx, p.to, p.sql(`SELECT n >= $1 FROM @@.mark`), mark)
	})
}

// failuresSQL returns how often the current database's subscription has failed to apply a change.
const failuresSQL = `SELECT apply_error_count FROM pg_stat_subscription_stats WHERE subid = (SELECT oid FROM ` + subscriptionSQL + `)`

// checkFailures checks whether To's count of apply errors has grown beyond known. It removes the cause where it
// can, and returns ErrStuck if the errors continue. It returns the value of known for the next call.
func (p pair) checkFailures(ctx context.Context, known int64) (int64, error) {
	const repeated, stuck = 2, 5 // Numbers of new errors. A lost connection causes only one error.
	if _, err := p.checkIntact(ctx); err != nil {
		return known, err
	}
	count, err := queryValue[int64](ctx, p.to, p.sql(failuresSQL))
	if err != nil || count < known+repeated {
		return known, err
	}
	if dropped, err := p.dropBlockingForeignKeys(ctx); err != nil || dropped {
		return count, err
	}
	if count >= known+stuck {
		return known, ErrStuck
	}
	return known, nil
}

// checkIntact returns the slot, or ErrBroken if the slot, the subscription or the publication is missing. It also
// updates the subscription's connection string.
func (p pair) checkIntact(ctx context.Context) (slot, error) {
	slot, err := p.readSlot(ctx, p.from)
	if err != nil {
		return slot, err
	}
	enabled, err := queryValue[bool](ctx, p.to, p.sql(`SELECT EXISTS (SELECT FROM `+subscriptionSQL+` AND subenabled)`))
	if err == nil && !enabled {
		err = fmt.Errorf("%w: the subscription %s was dropped or disabled", ErrBroken, p.name())
	}
	if err != nil {
		return slot, err
	}
	// A superuser's pg_restore --clean replaces the publication with one that omits the marker table.
	const intactSQL = `SELECT EXISTS (SELECT FROM pg_publication_rel JOIN pg_publication p ON p.oid = prpubid WHERE pubname = '@@' AND prrelid = to_regclass('@@.mark'))`
	intact, err := queryValue[bool](ctx, p.from, p.sql(intactSQL))
	if err == nil && !intact {
		err = fmt.Errorf("%w: the publication %s was dropped or replaced", ErrBroken, p.name())
	}
	if err != nil {
		return slot, err
	}
	return slot, p.updateConninfo(ctx)
}
