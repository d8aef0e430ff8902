// Package pgsource reads the rows of a SQL query from a PostgreSQL database, in the order of a cursor column.
//
// A page is a range of cursor values, so rows with equal values are never divided between pages. Each page is read in
// one read-only transaction, and is sorted on the node's disk. The transaction ends before any row is loaded. The session keeps no
// state between transactions, so it can run through PgBouncer in transaction mode.
package pgsource

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/xpd-platform/xpd/internal/words"
)

// Options configures a Reader.
type Options struct {
	Query    string
	Cursor   string         // the name of the cursor column
	Zone     *time.Location // the time zone of a cursor that has none; nil if unknown
	Timeout  time.Duration  // limits each statement
	PageRows int            // the size of a page, which rows with equal cursor values can exceed
	TempDir  string
}

// Reader reads one query.
type Reader struct {
	Cursor  Cursor
	Columns []string // the names of the query's columns

	o      Options
	conn   *pgconn.PgConn
	types  []uint32 // the type OID of each column
	from   string   // the FROM clause that names the query q
	column string   // the cursor column, as SQL
}

// Open examines the columns of the query. The caller keeps the ownership of conn.
func Open(ctx context.Context, conn *pgconn.PgConn, o Options) (*Reader, error) {
	query, err := TrimStatement(o.Query)
	if err != nil {
		return nil, fmt.Errorf("from.query: %w", err)
	}
	r := &Reader{o: o, conn: conn, from: " FROM (" + query + ") q "}
	err = r.transact(ctx, func(ctx context.Context) error {
		sql := "SELECT *" + r.from
		description, err := conn.Prepare(ctx, "", sql, nil)
		if err != nil {
			return locateError(sql, err)
		}
		for _, field := range description.Fields {
			if slices.Contains(r.Columns, field.Name) {
				return fmt.Errorf("two columns have the name %q: rename one with AS", field.Name)
			}
			r.Columns, r.types = append(r.Columns, field.Name), append(r.types, field.DataTypeOID)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return r, r.findCursor()
}

// locateError adds the line of sql to a PostgreSQL error that has a position.
func locateError(sql string, err error) error {
	pgErr, ok := errors.AsType[*pgconn.PgError](err)
	if runes := []rune(sql); ok && pgErr.Position > 0 && int(pgErr.Position) <= len(runes) {
		return fmt.Errorf("line %d of the SQL: %w", 1+strings.Count(string(runes[:pgErr.Position-1]), "\n"), err)
	}
	return err
}

func (r *Reader) findCursor() error {
	name := r.o.Cursor
	i := slices.Index(r.Columns, name)
	if i < 0 {
		i = slices.IndexFunc(r.Columns, func(column string) bool { return strings.EqualFold(column, name) })
	}
	if i < 0 {
		return fmt.Errorf("from.cursor: the query has no column %q; the columns are: %s", name, strings.Join(r.Columns, ", "))
	}
	r.Cursor, r.column = Cursor{findCursorType(r.types[i]), cmp.Or(r.o.Zone, time.UTC)}, r.quoteColumn(i)
	switch {
	case r.Cursor.Type == "":
		return fmt.Errorf("from.cursor: the column %q must have the type timestamptz, timestamp, date, smallint, integer or bigint: choose another column, or cast the column", name)
	case r.Cursor.Type == Timestamp && r.o.Zone == nil:
		return fmt.Errorf("from.cursor: the column %q is a timestamp without time zone: set read.time_zone to the zone of its values, such as UTC", name)
	}
	return nil
}

func (r *Reader) quoteColumn(i int) string { return pgx.Identifier{"q", r.Columns[i]}.Sanitize() }

// beginSQL starts a transaction whose output does not depend on the server's settings. lc_monetary stays, because it defines
// what a stored money value means.
const beginSQL = `BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;
SET LOCAL statement_timeout = %[1]d; SET LOCAL idle_in_transaction_session_timeout = %[2]d; SET LOCAL standard_conforming_strings = on;
SET LOCAL TimeZone = 'UTC'; SET LOCAL DateStyle = 'ISO'; SET LOCAL IntervalStyle = 'iso_8601'; SET LOCAL extra_float_digits = 3; SET LOCAL bytea_output = 'hex'`

// transact runs work in a read-only transaction. It never commits, so that the query cannot leave settings in a pooled session.
func (r *Reader) transact(ctx context.Context, work func(context.Context) error) error {
	const grace = 30 * time.Second
	limit := 2*r.o.Timeout + grace // A transaction has at most two statements that can be slow.
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("the database has not responded within %s", words.PreciseDuration(limit)))
	defer cancel()
	err := r.conn.Exec(ctx, fmt.Sprintf(beginSQL, max(1, r.o.Timeout.Milliseconds()), grace.Milliseconds())).Close()
	if err == nil {
		err = work(ctx)
	}
	switch err = cmp.Or(err, r.conn.Exec(ctx, "ROLLBACK").Close()); {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return fmt.Errorf("from.query: %w%s", err, r.advise(err))
}

// advise returns the text to append to an error of the query.
func (r *Reader) advise(err error) string {
	pgErr, ok := errors.AsType[*pgconn.PgError](err)
	switch {
	case !ok:
		return ""
	case pgErr.Code == pgerrcode.QueryCanceled:
		return fmt.Sprintf("; create an index on the column %s, or raise from.timeout (%s)", r.o.Cursor, words.PreciseDuration(r.o.Timeout))
	case pgErr.Code == pgerrcode.SerializationFailure:
		return "; the next run continues; if the standby cancels the query often, turn on hot_standby_feedback"
	case pgErr.Hint != "":
		return "; " + pgErr.Hint
	}
	return ""
}

// execute runs a statement whose parameters are cursor values, and calls do with each row in binary format.
func (r *Reader) execute(ctx context.Context, sql string, args []int64, do func(row [][]byte) error) error {
	oid := map[string]uint32{"int8": pgtype.Int8OID, "timestamp": pgtype.TimestampOID, "timestamptz": pgtype.TimestamptzOID}[r.Cursor.Type.sqlType()]
	params := make([][]byte, len(args))
	for i, value := range args {
		params[i] = encodeValue(value)
	}
	binaryFormat := []int16{pgtype.BinaryFormatCode}
	rows := r.conn.ExecParams(ctx, sql, params, slices.Repeat([]uint32{oid}, len(args)), binaryFormat, binaryFormat)
	for rows.NextRow() {
		if err := do(rows.Values()); err != nil {
			_ = r.conn.Close(ctx) // Otherwise the remaining rows would be read.
			return err
		}
	}
	_, err := rows.Close()
	return err
}

// Extent describes the cursor values of a query's rows.
type Extent struct {
	Highest   int64 // the highest value in the requested range that is not in the future
	HasRows   bool  // Highest is valid
	HasNull   bool  // some rows have no cursor value
	HasFuture bool  // some rows have a time more than futureMargin after the database's clock
	HasNow    bool  // some rows have the transaction's own time, and so are ahead of every later read
}

// futureMargin keeps small differences between clocks from causing a warning.
const futureMargin = 5 * time.Minute

// Measure examines the rows with cursor values from first through last. A run must not read beyond Extent.Highest. A row with
// a time in the future, or a row that is written during a long run, would otherwise move the cursor past uncommitted rows.
func (r *Reader) Measure(ctx context.Context, first, last int64) (e Extent, err error) {
	err = r.transact(ctx, func(ctx context.Context) error {
		future, current := int64(math.MaxInt64), int64(0)
		if r.Cursor.Type != Integer {
			err := r.execute(ctx, "SELECT pg_catalog.now()", nil, func(row [][]byte) error {
				now := decodeTime(decodeValue(row[0]))
				current = r.Cursor.ValueAt(now)
				last, future = min(last, current), r.Cursor.ValueAt(now.Add(futureMargin))
				return nil
			})
			if err != nil {
				return err
			}
		}
		// min and max use an index, whereas EXISTS with a parameter can get a sequential scan.
		sql := fmt.Sprintf(`SELECT (SELECT max(%[1]s) %[2]s WHERE %[1]s BETWEEN $1 AND $2)::%[3]s, EXISTS (SELECT %[2]s WHERE %[1]s IS NULL),
			(SELECT min(%[1]s) %[2]s WHERE %[1]s > $3) IS NOT NULL`, r.column, r.from, r.Cursor.Type.sqlType())
		return r.execute(ctx, sql, []int64{first, last, future}, func(row [][]byte) error {
			if e = (Extent{HasRows: row[0] != nil, HasNull: row[1][0] == 1, HasFuture: row[2][0] == 1}); e.HasRows {
				e.Highest = decodeValue(row[0])
				e.HasNow = e.Highest == current && (r.Cursor.Type == Timestamptz || r.Cursor.Type == Timestamp)
			}
			return nil
		})
	})
	return e, err
}

// ReadBatches reads the rows with cursor values from first through last. It calls do with batches of up to size rows, in the
// order of their keys. The key ranges of the batches cover the whole range, so a batch can be empty.
func (r *Reader) ReadBatches(ctx context.Context, first, last int64, size int, do func(Batch) error) error {
	after, operator := StartOf(first), ">="
	for {
		p, err := r.readPage(ctx, operator, after.Cursor(), last)
		if err == nil {
			err = p.forEachBatch(after, size, do)
		}
		if err = errors.Join(err, p.rows.Close()); err != nil || p.last == last {
			return err
		}
		after, operator = endOf(p.last), ">"
	}
}

// readPage reads the next page of the rows up to last. operator compares their cursor values with first. The caller must close the
// page's rows, even after an error.
func (r *Reader) readPage(ctx context.Context, operator string, first, last int64) (*page, error) {
	p := &page{last: last, limit: maxPageBytes}
	p.rows.Dir = r.o.TempDir
	cursor := r.column + "::" + r.Cursor.Type.sqlType()
	rows := fmt.Sprintf("%[1]s WHERE %[2]s %[3]s $1 AND %[2]s <= $2", r.from, r.column, operator)
	return p, r.transact(ctx, func(ctx context.Context) error {
		findEnd := fmt.Sprintf("SELECT %s FROM (SELECT %s %s ORDER BY 1 OFFSET %d LIMIT 1) q", cursor, r.column, rows, r.o.PageRows-1)
		err := r.execute(ctx, findEnd, []int64{first, last}, func(row [][]byte) error {
			p.last = decodeValue(row[0])
			return nil
		})
		if err != nil {
			return err
		}
		return r.execute(ctx, "SELECT "+cursor+", "+r.selectRow()+rows, []int64{first, p.last}, func(row [][]byte) error {
			return p.addRow(decodeValue(row[0]), row[1])
		})
	})
}
