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

// Standing is how far To is from taking over.
type Standing struct {
	Behind uint64   // bytes of WAL that it has not confirmed
	Copied int64    // bytes of the tables that Settle will copy
	Gaps   []string // for which Settle will refuse
}

// largeObjectsSQL changes whenever a large object does.
const largeObjectsSQL = `((SELECT concat_ws(' ', count(*), sum(xmin::text::bigint)) FROM pg_largeobject)
	|| (SELECT concat_ws(' ', '', count(*), sum(xmin::text::bigint)) FROM pg_largeobject_metadata))`

const (
	unstreamedSQL = tablesSQL + ` AND c.oid NOT IN (SELECT rel FROM @@.streamed)`

	copiesSQL = `
SELECT c.oid::regclass::text, pg_total_relation_size(c.oid), coalesce((
	SELECT ' (' || string_agg(quote_ident(attname), ', ' ORDER BY attnum) || ')'
	FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND attgenerated = ''), '')
FROM ` + unstreamedSQL

	otherGapsSQL = `
SELECT 'large objects have changed' FROM @@.origin WHERE large_objects <> ` + largeObjectsSQL + `
UNION ALL
SELECT format('the transaction %L is prepared, and neither committed nor rolled back', gid) FROM pg_prepared_xacts WHERE database = current_database()`

	// One statement for each, which returns one for To.
	sequencesSQL = `
SELECT format($$SELECT format('SELECT setval(%%L, %%s, %%L)', %1$L, last_value, is_called) FROM %1$s$$, oid::regclass)
FROM pg_class WHERE relkind = 'S' AND relpersistence <> 't'`

	refreshedSQL = `
SELECT format('REFRESH MATERIALIZED VIEW %s WITH %sDATA', c.oid::regclass, CASE WHEN NOT relispopulated THEN 'NO ' END)
FROM @@.refreshed r JOIN pg_class c ON c.oid = r.rel GROUP BY c.oid ORDER BY max(r.at)`
)

// table is one that is copied whole.
type table struct {
	Name    string
	Bytes   int64
	Columns string
}

// rest is what To needs beside the stream.
type rest struct {
	changes

	from   schema
	tables []table
}

func (p pair) rest(ctx context.Context) (rest, error) {
	var r rest
	// The triggers do that, unless a superuser has turned them off.
	if _, err := p.from.Exec(ctx, p.sql(`SELECT @@.review()`)); err != nil {
		return r, err
	}
	rows, err := p.from.Query(ctx, p.sql(copiesSQL))
	if err != nil {
		return r, err
	}
	if r.tables, err = pgx.CollectRows(rows, pgx.RowToStructByPos[table]); err != nil {
		return r, err
	}
	if r.from, err = p.schema(ctx, p.from); err != nil {
		return r, err
	}
	if r.changes, err = p.compare(ctx, r.from); err != nil {
		return r, err
	}
	others, err := texts(ctx, p.from, p.sql(otherGapsSQL))
	for _, gap := range others {
		r.gaps = append(r.gaps, "in database "+p.database+", "+gap)
	}
	return r, err
}

// Check says where the stream stands, or returns ErrBroken. Nobody has to wait for it.
func (s Stream) Check(ctx context.Context) (Standing, error) {
	var mu sync.Mutex
	var st Standing
	gaps, err := s.eachPair(ctx, func(ctx context.Context, p pair) error {
		slot, err := p.whole(ctx)
		if err != nil {
			return err
		}
		r, err := p.rest(ctx)
		mu.Lock()
		defer mu.Unlock()
		st.Behind, st.Gaps = max(st.Behind, uint64(max(0, slot.behind))), append(st.Gaps, r.gaps...)
		for _, t := range r.tables {
			st.Copied += t.Bytes
		}
		return err
	})
	if err != nil {
		return Standing{}, fmt.Errorf("look at the stream of changes: %w", err)
	}
	st.Gaps = distinct(append(st.Gaps, gaps...))
	return st, nil
}

// distinct leaves of what each database says about the roles of all only one.
func distinct(gaps []string) []string { return slices.Compact(slices.Sorted(slices.Values(gaps))) }

// Settle gives To all that From has, on which nobody writes any more, and has it on To's disk. After
// an error, such as a [GapError], writes may go on on From, and the stream with them.
func (s Stream) Settle(ctx context.Context) error {
	var mu sync.Mutex
	var found []string
	var once sync.Once
	var rolesErr error
	gaps, err := s.eachPair(ctx, func(ctx context.Context, p pair) error {
		err := p.settle(ctx, func(roles []step) error {
			once.Do(func() { rolesErr = errors.Join(p.carry(ctx, roles), p.passTransactions(ctx)) })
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
		return fmt.Errorf("carry over the rest: %w", err)
	}
	if gaps = distinct(append(gaps, found...)); len(gaps) > 0 {
		return &GapError{gaps}
	}
	return nil
}

// settle does it for one database. What is of all databases is done by shared.
func (p pair) settle(ctx context.Context, shared func(roles []step) error) error {
	if err := p.catchUp(ctx); err != nil {
		return err
	}
	r, err := p.rest(ctx)
	if err != nil {
		return err
	}
	if len(r.gaps) > 0 {
		return &GapError{r.gaps}
	}
	if err := shared(r.roles); err != nil {
		return err
	}
	last, err := p.lastStatements(ctx)
	if err != nil {
		return err
	}
	return pgx.BeginFunc(ctx, p.to, func(tx pgx.Tx) error {
		if err := p.refill(ctx, tx, &r); err != nil {
			return err
		}
		if err := p.carry(ctx, r.after); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, last)
		return err
	})
}

// refill copies the tables that could not stream.
func (p pair) refill(ctx context.Context, tx pgx.Tx, r *rest) error {
	for _, t := range r.tables { // first, as their rows may not fit what the columns become
		if !slices.Contains(r.added, t.Name) {
			if _, err := tx.Exec(ctx, `DELETE FROM ONLY `+t.Name); err != nil {
				return err
			}
		}
	}
	if err := p.prepare(ctx, r); err != nil {
		return err
	}
	if _, err := tx.Exec(ctx, usualPathSQL); err != nil {
		return err
	}
	for _, t := range r.tables {
		if err := p.copy(ctx, t); err != nil {
			return fmt.Errorf("copy %s: %w", t.Name, err)
		}
	}
	return nil
}

// prepare gives To all that rows need, and looks whether that has made it alike.
func (p pair) prepare(ctx context.Context, r *rest) error {
	if len(r.before) == 0 {
		return nil
	}
	if err := p.carry(ctx, r.before); err != nil {
		return err
	}
	again, err := p.compare(ctx, r.from)
	if err != nil {
		return err
	}
	for _, s := range again.before {
		if s.Stage < rowsStage {
			again.gaps = append(again.gaps, "in database "+p.database+", "+s.Name+" has changed")
		}
	}
	if len(again.gaps) > 0 {
		return &GapError{again.gaps}
	}
	r.after = again.after             // also what went with something that was dropped
	return p.carry(ctx, again.before) // rights that new objects came with
}

// passTransactions has To use up numbers of transactions until it is past From: rows may hold them.
func (p pair) passTransactions(ctx context.Context) error {
	next, err := ask[int64](ctx, p.from, `SELECT pg_snapshot_xmax(pg_current_snapshot())::text::bigint`)
	if err == nil {
		_, err = p.to.Exec(ctx, fmt.Sprintf(`DO $$ BEGIN WHILE pg_current_xact_id() < '%d' LOOP ROLLBACK; END LOOP; END $$`, next))
	}
	return err
}

// lastStatements returns those for sequences, materialized views and muted triggers. With the first the commit has
// something to flush, and with it all that was applied before.
func (p pair) lastStatements(ctx context.Context) (string, error) {
	all := []string{p.sql(`UPDATE @@.mark SET n = n; DELETE FROM @@.muted`)}
	questions, err := texts(ctx, p.from, sequencesSQL)
	if err != nil {
		return "", err
	}
	for _, question := range append(questions, p.sql(refreshedSQL), p.sql(mutedSQL)) {
		statements, err := texts(ctx, p.from, question, pgx.QueryExecModeExec)
		if err != nil {
			return "", err
		}
		all = append(all, statements...)
	}
	return strings.Join(all, ";") + ";", nil
}

// carry runs statements on To. One that it refuses is a gap.
func (p pair) carry(ctx context.Context, steps []step) error {
	for _, s := range steps {
		_, err := p.to.Exec(ctx, s.sql)
		if refusal, ok := errors.AsType[*pgconn.PgError](err); ok && refusal.Severity == "ERROR" && ctx.Err() == nil {
			return &GapError{[]string{fmt.Sprintf("in database %s, %s: %s", p.database, s.Name, refusal.Message)}}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p pair) copy(ctx context.Context, t table) error {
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
