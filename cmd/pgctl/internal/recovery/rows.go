package recovery

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/words"
)

// insertedRows is the temporary table that holds the physical positions of all rows that were inserted into live tables.
const insertedRows = "pg_temp.xpd_inserted"

// temporary returns the name of one of the table's temporary tables.
func (t *table) temporary(purpose string) string {
	return fmt.Sprintf("pg_temp.xpd_%s_%d", purpose, t.number)
}

// sourceRows returns the FROM and WHERE clauses that select the table's rows in the source.
func (t *table) sourceRows(condition string) string {
	oids := make([]string, len(t.leaves))
	for i, oid := range t.leaves {
		oids[i] = fmt.Sprint(oid)
	}
	clauses := fmt.Sprintf(" FROM %s WHERE tableoid = ANY ('{%s}'::oid[])", onlyTable(t.Name, t.Kind), strings.Join(oids, ","))
	if condition != "" {
		clauses += " AND (" + condition + "\n)" // The line break ends a trailing comment.
	}
	return clauses
}

// columnList returns the column list of COPY or INSERT, which must be omitted for a table without columns.
func columnList(columns []string) string {
	if len(columns) == 0 {
		return ""
	}
	return " (" + strings.Join(columns, ", ") + ")"
}

// rowText returns the expression for the text form of some columns. Text is compared instead of values, because some
// types have no equality, and others consider different values equal.
func rowText(alias string, columns []string) string {
	qualified := make([]string, len(columns))
	for i, c := range columns {
		qualified[i] = alias + c
	}
	return "ROW(" + strings.Join(qualified, ", ") + `)::text COLLATE "C"`
}

// copyRows copies the table's rows from the source into the table into, and returns their number.
func (t *table) copyRows(ctx context.Context, from *source, live *pgx.Conn, into, condition string, progress func(string)) (int64, error) {
	// The rows stay in the source's encoding, in which they are certain to be valid.
	options := " (ENCODING " + quoteText(from.conn.PgConn().ParameterStatus("server_encoding")) + ")"
	reader, writer := io.Pipe()
	var readErr error
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		_, readErr = from.conn.PgConn().CopyTo(ctx, writer, "COPY (SELECT "+strings.Join(t.copied, ", ")+t.sourceRows(condition)+") TO STDOUT"+options)
		writer.CloseWithError(readErr)
	}()
	var rows, reported int64
	tag, err := live.PgConn().CopyFrom(ctx, observingReader{reader, func(data []byte) {
		const reportEvery = 10000
		if rows += int64(bytes.Count(data, []byte("\n"))); rows-reported >= reportEvery {
			reported = rows
			progress(t.describeCopy(rows))
		}
	}}, "COPY "+into+columnList(t.copied)+" FROM STDIN"+options)
	_ = reader.Close()
	if <-finished; readErr != nil && !errors.Is(readErr, io.ErrClosedPipe) {
		return 0, fmt.Errorf("read the restored rows: %w", readErr)
	}
	return tag.RowsAffected(), err
}

func (t *table) describeCopy(rows int64) string {
	if t.Rows > rows {
		return fmt.Sprintf("copying rows: %s, %s of about %s", t.Name, words.Count(rows), words.Count(t.Rows))
	}
	return fmt.Sprintf("copying rows: %s, %s so far", t.Name, words.Count(rows))
}

// stageRows copies the source's rows into a temporary table that has the live table's column types.
func (t *table) stageRows(ctx context.Context, from *source, live *pgx.Conn, condition string, progress func(string)) error {
	staged := t.temporary("staged")
	if err := execAll(ctx, live, "CREATE TABLE "+staged+" AS SELECT "+strings.Join(t.copied, ", ")+" FROM "+t.live+" WITH NO DATA"); err != nil {
		return err
	}
	if _, err := t.copyRows(ctx, from, live, staged, condition, progress); err != nil {
		return err
	}
	for _, name := range t.retyped {
		checksum := "SELECT coalesce(sum(hashtextextended(" + rowText("", []string{name}) + ", 0::bigint)), 0)::text"
		want, wantErr := queryValue[string](ctx, from.conn, checksum+t.sourceRows(condition))
		var got string
		err := withExactText(ctx, live, func() (err error) {
			got, err = queryValue[string](ctx, live, checksum+" FROM "+staged)
			return err
		})
		if err := errors.Join(wantErr, err); err != nil {
			return err
		}
		if got != want {
			return fmt.Errorf("the new type of column %s would change the restored values: "+
				"change the type back, or restore the database under another name with --as and copy the rows with SQL", name)
		}
	}
	return execAll(ctx, live, "ANALYZE "+staged)
}

// compareRows fills the temporary table "missing" with the staged rows that the live table lacks, and counts the differences.
// Without a key, it also fills "differences", which has the positions of the live rows that are not among the staged rows.
func (t *table) compareRows(ctx context.Context, live *pgx.Conn, missingRows bool) error {
	staged, missing, differences := t.temporary("staged"), t.temporary("missing"), t.temporary("differences")
	var statements []string
	var countOthers string
	if t.key != "" {
		statements = []string{fmt.Sprintf("CREATE TABLE %s AS SELECT s.* FROM %s s WHERE NOT EXISTS (SELECT FROM %s l WHERE %s)", missing, staged, t.live, t.key)}
		countOthers = fmt.Sprintf("SELECT count(*) FROM %s s JOIN %s l ON %s WHERE %s <> %s", staged, t.live, t.key, rowText("s.", t.inserted), rowText("l.", t.inserted))
	} else {
		// Equal rows are numbered, so that each copy of a duplicate row has its own partner.
		numberRows := func(from string) string {
			return fmt.Sprintf(`(SELECT rel, tid, image, row_number() OVER (PARTITION BY image) AS n
				FROM (SELECT t.tableoid, t.ctid, sha256(convert_to(%s, getdatabaseencoding())) FROM %s t) r (rel, tid, image))`, rowText("t.", t.inserted), from)
		}
		statements = []string{
			fmt.Sprintf("CREATE TABLE %s AS SELECT s.tid AS staged, l.rel, l.tid FROM %s s FULL JOIN %s l USING (image, n) WHERE s.tid IS NULL OR l.tid IS NULL",
				differences, numberRows(staged), numberRows(t.live)),
			"ANALYZE " + differences,
			fmt.Sprintf("CREATE TABLE %s AS SELECT s.* FROM %s s JOIN %s d ON s.ctid = d.staged", missing, staged, differences),
		}
		countOthers = "SELECT count(tid) FROM " + differences
	}
	if err := execAll(ctx, live, statements...); err != nil {
		return err
	}
	var others int64
	if err := live.QueryRow(ctx, "SELECT (SELECT count(*) FROM "+missing+"), ("+countOthers+")").Scan(&t.change.Inserted, &others); err != nil {
		return err
	}
	if !missingRows {
		t.change.Removed = others
	} else if t.key != "" {
		t.change.Differing = others
	}
	return nil
}

// ownerAccessSQL returns the statements that let the owner of the table $1 read the table $2. The owner's pg_dump would
// otherwise fail from then on.
const ownerAccessSQL = `
SELECT unnest(ARRAY[format('GRANT USAGE ON SCHEMA %I TO %s', (parse_ident($2))[1], relowner::regrole), format('GRANT SELECT ON %s TO %s', $2, relowner::regrole)])
FROM pg_class WHERE oid = $1::text::regclass`

// applyDifferences moves the live rows that the source lacks into the table change.KeptIn, and inserts the missing rows.
func (t *table) applyDifferences(ctx context.Context, live *pgx.Conn) error {
	var statements []string
	if t.change.Removed > 0 {
		const same = "l.tableoid = d.rel AND l.ctid = d.tid"
		statements = []string{
			fmt.Sprintf("CREATE TABLE %s AS SELECT l.* FROM %s l JOIN %s d ON %s", t.change.KeptIn, t.live, t.temporary("differences"), same),
			fmt.Sprintf("DELETE FROM %s l USING %s d WHERE %s", t.live, t.temporary("differences"), same),
			"ANALYZE " + t.change.KeptIn,
		}
		grants, err := queryValues[string](ctx, live, ownerAccessSQL, t.Name, t.change.KeptIn)
		if err != nil {
			return err
		}
		statements = append(statements, grants...)
	}
	if t.change.Inserted > 0 {
		statements = append(statements, fmt.Sprintf(
			"WITH added AS (INSERT INTO %s%s OVERRIDING SYSTEM VALUE SELECT %s FROM %s RETURNING tableoid, ctid) INSERT INTO %s SELECT * FROM added",
			t.Name, columnList(t.inserted), strings.Join(t.inserted, ", "), t.temporary("missing"), insertedRows))
	}
	return execAll(ctx, live, statements...)
}
