package logical

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// Status is the replication status: the work that remains before the target server (To) can take over from the source (From).
type Status struct {
	LagBytes    uint64   // bytes of WAL that To has not confirmed
	BytesToCopy int64    // bytes of the tables that cannot be streamed and must be copied in full
	Gaps        []string // differences that cannot be replicated, and that would make the finalization fail
}

const (
	// unstreamedSQL is a FROM and WHERE fragment that selects the tables which are not in the publication. In all SQL of
	// this file, @@ stands for the stream's bookkeeping schema.
	unstreamedSQL = tablesSQL + ` AND c.oid NOT IN (SELECT rel FROM @@.streamed)`

	// copiesSQL returns the name, size and column list of each table that must be copied in full.
	copiesSQL = `
SELECT c.oid::regclass::text, pg_total_relation_size(c.oid), coalesce((
	SELECT ' (' || string_agg(quote_ident(attname), ', ' ORDER BY attnum) || ')'
	FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND attgenerated = ''), '')
FROM ` + unstreamedSQL

	// reviewSQL removes the tables whose definition has changed from the publication. The event triggers do the same,
	// unless a superuser has disabled them. Earlier releases published some tables that do not meet streamableSQL.
	reviewSQL = `
UPDATE @@.streamed SET shape = 'cannot stream' FROM pg_class c WHERE c.oid = rel AND NOT ` + streamableSQL + `;
SELECT @@.review()`

	// preparedSQL returns a message for each prepared transaction that is still open in the current database.
	preparedSQL = `
SELECT format('the transaction %L is prepared, and neither committed nor rolled back', gid) FROM pg_prepared_xacts WHERE database = current_database()`

	// sequencesSQL returns one query per sequence. Each query runs on From and returns the setval statement for To.
	sequencesSQL = `
SELECT format($$SELECT format('SELECT setval(%%L, %%s, %%L)', %1$L, last_value, is_called) FROM %1$s$$, oid::regclass)
FROM pg_class WHERE relkind = 'S' AND relpersistence <> 't'`

	// refreshedSQL returns a REFRESH statement for each materialized view that was refreshed on From.
	refreshedSQL = `
SELECT format('REFRESH MATERIALIZED VIEW %s WITH %sDATA', c.oid::regclass, CASE WHEN NOT relispopulated THEN 'NO ' END)
FROM @@.refreshed r JOIN pg_class c ON c.oid = r.rel GROUP BY c.oid ORDER BY max(r.at)`
)

// table is a table that is copied in full instead of being streamed.
type table struct {
	Name    string
	Bytes   int64
	Columns string // the parenthesized column list for COPY
}

// remainingWork lists the schema changes and table copies that To needs in addition to the streamed rows.
type remainingWork struct {
	changes

	from   schema // the current schema on From
	tables []table
}

// findRemainingWork compares the two databases. As side effects, it removes altered tables from the publication on From, and adds
// new enum values on To.
func (p pair) findRemainingWork(ctx context.Context) (remainingWork, error) {
	var r remainingWork
	_, err := p.from.Exec(ctx, p.sql(reviewSQL))
	if err != nil {
		return r, err
	}
	if r.tables, err = collectRows[table](ctx, p.from, p.sql(copiesSQL)); err != nil {
		return r, err
	}
	if err := p.addEnumValues(ctx); err != nil {
		return r, err
	}
	if r.from, err = p.readSchema(ctx, p.from); err != nil {
		return r, err
	}
	if r.changes, err = p.diffSchema(ctx, r.from); err != nil {
		return r, err
	}
	changed, err := p.largeObjectsChanged(ctx)
	if err != nil {
		return r, err
	}
	otherGaps, err := queryStrings(ctx, p.from, preparedSQL)
	if changed {
		otherGaps = append(otherGaps, "large objects have changed")
	}
	for _, gap := range otherGaps {
		r.gaps = append(r.gaps, "in database "+p.database+", "+gap)
	}
	return r, err
}

// Check returns the status of the stream, or ErrBroken. It does not block clients.
func (s Stream) Check(ctx context.Context) (Status, error) {
	var mu sync.Mutex
	var st Status
	gaps, err := s.forEachPair(ctx, func(ctx context.Context, p pair) error {
		slot, err := p.checkIntact(ctx)
		if err != nil {
			return err
		}
		r, err := p.findRemainingWork(ctx)
		mu.Lock()
		defer mu.Unlock()
		st.LagBytes, st.Gaps = max(st.LagBytes, uint64(max(0, slot.lag))), append(st.Gaps, r.gaps...)
		for _, t := range r.tables {
			st.BytesToCopy += t.Bytes
		}
		return err
	})
	if err != nil {
		return Status{}, fmt.Errorf("check logical replication: %w", err)
	}
	st.Gaps = dedupeGaps(append(st.Gaps, gaps...))
	return st, nil
}

// dedupeGaps sorts the gaps and removes duplicates, which arise because every database reports the gaps of the shared
// roles.
func dedupeGaps(gaps []string) []string { return slices.Compact(slices.Sorted(slices.Values(gaps))) }

// Finalize transfers everything that is still missing on To and flushes it to To's disk. Writes
// on From must have stopped. After an error, such as a [GapError], writes on From may resume and the stream continues.
func (s Stream) Finalize(ctx context.Context) error {
	var mu sync.Mutex
	var found []string
	var once sync.Once
	var rolesErr error
	gaps, err := s.forEachPair(ctx, func(ctx context.Context, p pair) error {
		err := p.finalize(ctx, func(roles []step) error {
			once.Do(func() { rolesErr = errors.Join(p.applySteps(ctx, roles), p.advanceTransactionID(ctx)) })
			return rolesErr
		})
		if gap, ok := errors.AsType[*GapError](err); ok {
			mu.Lock()
			defer mu.Unlock()
			found = append(found, gap.Gaps...)
			return nil
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("finalize logical replication: %w", err)
	}
	if gaps = dedupeGaps(append(gaps, found...)); len(gaps) > 0 {
		return &GapError{gaps}
	}
	return nil
}

// finalize is Finalize for one database. The callback applyShared applies the role changes, which affect all databases.
func (p pair) finalize(ctx context.Context, applyShared func(roles []step) error) error {
	if err := p.catchUp(ctx); err != nil {
		return err
	}
	r, err := p.findRemainingWork(ctx)
	if err != nil {
		return err
	}
	if len(r.gaps) > 0 {
		return &GapError{r.gaps}
	}
	if err := applyShared(r.roles); err != nil {
		return err
	}
	last, err := p.finalStatements(ctx)
	if err != nil {
		return err
	}
	return pgx.BeginFunc(ctx, p.to, func(tx pgx.Tx) error {
		if err := p.copyUnstreamedTables(ctx, tx, &r); err != nil {
			return err
		}
		if err := p.applySteps(ctx, r.after); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, last)
		return err
	})
}

// copyUnstreamedTables replaces the contents of the tables that could not be streamed.
func (p pair) copyUnstreamedTables(ctx context.Context, tx pgx.Tx, r *remainingWork) error {
	for _, t := range r.tables { // Delete first, because the old rows may not fit the new column definitions.
		if !slices.Contains(r.added, t.Name) {
			if _, err := tx.Exec(ctx, `DELETE FROM ONLY `+t.Name); err != nil {
				return err
			}
		}
	}
	if err := p.prepareSchema(ctx, r); err != nil {
		return err
	}
	if _, err := tx.Exec(ctx, defaultSearchPathSQL); err != nil {
		return err
	}
	for _, t := range r.tables {
		if err := p.copyTable(ctx, t); err != nil {
			return fmt.Errorf("copy %s: %w", t.Name, err)
		}
	}
	return nil
}

// prepareSchema applies the schema changes that must precede the rows, and verifies that the schemas then match.
func (p pair) prepareSchema(ctx context.Context, r *remainingWork) error {
	if len(r.before) == 0 {
		return nil
	}
	if err := p.applySteps(ctx, r.before); err != nil {
		return err
	}
	remaining, err := p.diffSchema(ctx, r.from)
	if err != nil {
		return err
	}
	for _, s := range remaining.before {
		if s.Stage < rowsStage {
			remaining.gaps = append(remaining.gaps, "in database "+p.database+", "+s.Name+" has changed")
		}
	}
	if len(remaining.gaps) > 0 {
		return &GapError{remaining.gaps}
	}
	r.after = remaining.after                  // This includes objects that were dropped along with another object.
	return p.applySteps(ctx, remaining.before) // These steps fix the privileges that new objects received.
}

// advanceTransactionID consumes transaction IDs on To until To is ahead of From, because rows may store transaction
// IDs.
func (p pair) advanceTransactionID(ctx context.Context) error {
	next, err := queryValue[int64](ctx, p.from, `SELECT pg_snapshot_xmax(pg_current_snapshot())::text::bigint`)
	if err == nil {
		_, err = p.to.Exec(ctx, fmt.Sprintf(`DO $$ BEGIN WHILE pg_current_xact_id() < '%d' LOOP ROLLBACK; END LOOP; END $$`, next))
	}
	return err
}

// finalStatements returns the statements that update sequences, materialized views and the list of triggers to enable
// again (see usercode.go). The first statement is a dummy write that forces the commit to flush the WAL, including all
// rows that were applied earlier.
func (p pair) finalStatements(ctx context.Context) (string, error) {
	batch := []string{p.sql(`UPDATE @@.mark SET n = n; DELETE FROM @@.muted`)}
	queries, err := queryStrings(ctx, p.from, sequencesSQL)
	if err != nil {
		return "", err
	}
	for _, query := range append(queries, p.sql(refreshedSQL), p.sql(recordMutedSQL)) {
		statements, err := queryStrings(ctx, p.from, query, pgx.QueryExecModeExec)
		if err != nil {
			return "", err
		}
		batch = append(batch, statements...)
	}
	return strings.Join(batch, ";") + ";", nil
}

// applySteps runs statements on To. A statement that PostgreSQL rejects is returned as a [GapError].
func (p pair) applySteps(ctx context.Context, steps []step) error {
	for _, s := range steps {
		_, err := p.to.Exec(ctx, s.sql)
		if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgErr.Severity == "ERROR" && ctx.Err() == nil {
			return &GapError{[]string{fmt.Sprintf("in database %s, %s: %s", p.database, s.Name, pgErr.Message)}}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p pair) copyTable(ctx context.Context, t table) error {
	r, w := io.Pipe()
	var sending sync.WaitGroup
	defer sending.Wait()
	defer r.Close()
	sending.Go(func() {
		_, err := p.from.PgConn().CopyTo(ctx, w, `COPY `+t.Name+t.Columns+` TO STDOUT`)
		w.CloseWithError(err)
	})
	_, err := p.to.PgConn().CopyFrom(ctx, r, `COPY `+t.Name+t.Columns+` FROM STDIN`)
	return err
}
