package loader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/convert"
)

// table is a destination table of a feed. xpd's role owns the table, because the feed role could otherwise add a
// trigger that runs with xpd's privileges.
type table struct {
	*feed.Table

	feed string // the feed's name
}

func sqlType(kind string) string {
	return map[string]string{
		"text": "text", "integer": "bigint", "number": "numeric", "bool": "boolean", "date": "date", "time": "timestamp with time zone", "json": "jsonb",
	}[kind]
}

func (t table) name() string { return pgx.Identifier{feed.Schema, t.Name}.Sanitize() }

// key returns the columns of the primary key. Without a configured key, a row is identified by its feed, file and line.
func (t table) key() []string {
	if len(t.Key) == 0 {
		return []string{"_feed", "_file", "_line"}
	}
	return t.Key
}

// quoteColumns returns a comma-separated list of quoted names, each with the given prefix.
func quoteColumns(prefix string, names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = prefix + pgx.Identifier{name}.Sanitize()
	}
	return strings.Join(quoted, ", ")
}

// tableSQL returns whether a relation is an ordinary table of the current role, its column types, and its primary key.
const tableSQL = `
SELECT c.relkind = 'r' AND pg_get_userbyid(c.relowner) = current_user,
	(SELECT jsonb_object_agg(attname, format_type(atttypid, NULL)) FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped),
	ARRAY(SELECT attname::text FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY (indkey) WHERE indrelid = c.oid AND indisprimary)
FROM pg_class c WHERE c.oid = to_regclass($1)`

// ensure creates the table, or adds the missing columns.
func (t table) ensure(ctx context.Context, tx pgx.Tx) error {
	var isOwnTable bool
	var types map[string]string
	var key []string
	err := tx.QueryRow(ctx, tableSQL, t.name()).Scan(&isOwnTable, &types, &key)
	missing := errors.Is(err, pgx.ErrNoRows)
	switch {
	case missing:
	case err != nil:
		return err
	case !isOwnTable:
		return errors.New("the table already exists and was not created by a feed: choose another table name")
	case !slices.Equal(slices.Sorted(slices.Values(key)), slices.Sorted(slices.Values(t.key()))):
		return fmt.Errorf("the table already has the key %s, which cannot be changed: choose another table name and reload the files", strings.Join(key, ", "))
	}
	var added []string
	for _, c := range t.Columns {
		if storedType, known := types[c.Name]; !known {
			added = append(added, quoteColumns("", []string{c.Name})+" "+sqlType(c.Value))
		} else if storedType != sqlType(c.Value) {
			return fmt.Errorf("the column %s already has the type %s, which cannot be changed: choose another name and reload the files", c.Name, storedType)
		}
	}
	if missing {
		_, err = tx.Exec(ctx, `CREATE TABLE `+t.name()+` (`+strings.Join(added, ", ")+
			`, _feed text NOT NULL, _file text NOT NULL, _line bigint NOT NULL, _loaded timestamptz NOT NULL, PRIMARY KEY (`+quoteColumns("", t.key())+`))`)
	} else if len(added) > 0 {
		_, err = tx.Exec(ctx, `ALTER TABLE `+t.name()+` ADD `+strings.Join(added, ", ADD "))
	}
	return err
}

// deleteStaleRows deletes the rows of an earlier version of a file that are in the line range of a part (a batch of
// lines) and have no new row. If last is true, the range extends to the end of the file. A file is therefore replaced
// part by part, and readers never find all its rows missing.
func (t table) deleteStaleRows(ctx context.Context, tx pgx.Tx, file string, part *convert.Part, last bool) error {
	newLines, through := make([]int64, len(part.From)), part.Through
	for i, l := range part.From {
		newLines[i] = l.No
	}
	if last {
		through = math.MaxInt64
	}
	_, err := tx.Exec(ctx, `DELETE FROM `+t.name()+` WHERE _feed = $1 AND _file = $2 AND _line > $3 AND _line <= $4 AND _line NOT IN (SELECT unnest($5::bigint[]))`,
		t.feed, file, part.After, through, newLines)
	return err
}

func (t table) renameFile(ctx context.Context, tx pgx.Tx, from, to string) error {
	_, err := tx.Exec(ctx, `UPDATE `+t.name()+` SET _file = $3 WHERE _feed = $1 AND _file = $2`, t.feed, from, to)
	return err
}

// listOmitted reports for each row of a part whether the row's line lacks the column with the given index.
func listOmitted(part *convert.Part, column int) []bool {
	omitted := make([]bool, len(part.Omitted))
	for i, row := range part.Omitted {
		omitted[i] = row[column]
	}
	return omitted
}

// selectLastMentioned returns an SQL expression for the value that insert stores in an optional column. Among the part's rows with
// the same key, the last row that has the column supplies the value. If all of these rows omit the column, the stored value stays.
// omitted names the boolean input column that marks the rows without the column.
func (t table) selectLastMentioned(column, omitted string) string {
	return fmt.Sprintf(`CASE WHEN bool_and(%[2]s) OVER (PARTITION BY %[3]s) THEN (SELECT stored.%[1]s FROM %[4]s stored WHERE (%[5]s) = (%[6]s))
		ELSE first_value(%[1]s) OVER (PARTITION BY %[3]s ORDER BY %[2]s, _no DESC) END`,
		column, omitted, quoteColumns("", t.Key), t.name(), quoteColumns("stored.", t.Key), quoteColumns("typed.", t.Key))
}

// insert upserts the rows of a part. Of rows with the same key, the last row wins. A rejected line that is retried
// (Shape.Met is set) never replaces a row that was loaded after the line's file. In the SQL, "told" is the part's rows as
// text, "typed" is those rows with their column types, and "was" is the stored row.
func (t table) insert(ctx context.Context, tx pgx.Tx, part *convert.Part, now time.Time) (experiment.ImportResult, error) {
	n := len(part.Table)
	files, lines, times, isRetry := make([]string, n), make([]int64, n), make([]time.Time, n), false
	for i, l := range part.From {
		files[i], lines[i], times[i], isRetry = l.Shape.File, l.No, cmp.Or(l.Shape.Met, now), !l.Shape.Met.IsZero()
	}
	args, arrays, values := []any{t.feed, isRetry, files, lines, times}, "$3::text[], $4::bigint[], $5::timestamptz[]", ""
	for j, c := range t.Columns {
		column := make([]*string, n)
		for i, row := range part.Table {
			column[i] = row[j]
		}
		args = append(args, column)
		arrays += fmt.Sprintf(", $%d::text[]", len(args))
		values += fmt.Sprintf("%s::%s AS %[1]s, ", quoteColumns("", []string{c.Name}), sqlType(c.Value))
	}
	names := t.Columns.Names()
	inputs, merged := quoteColumns("", names), make([]string, len(names))
	for j, name := range names {
		merged[j] = quoteColumns("", []string{name})
		if omitted := listOmitted(part, j); slices.Contains(omitted, true) {
			flag := fmt.Sprint("_omitted_", j)
			args = append(args, omitted)
			arrays, inputs, values = arrays+fmt.Sprintf(", $%d::bool[]", len(args)), inputs+", "+flag, values+flag+", "
			merged[j] = t.selectLastMentioned(merged[j], flag)
		}
	}
	columns := append(slices.Clone(names), "_feed", "_file", "_line", "_loaded")
	tag, err := tx.Exec(ctx, `
		INSERT INTO `+t.name()+` AS was (`+quoteColumns("", columns)+`)
		SELECT DISTINCT ON (`+quoteColumns("", t.key())+`) `+strings.Join(merged, ", ")+`, _feed, _file, _line, _loaded
		FROM (
			SELECT `+values+`$1::text AS _feed, _file, _line, _loaded, _no
			FROM unnest(`+arrays+`) WITH ORDINALITY told (_file, _line, _loaded, `+inputs+`, _no)
		) typed
		ORDER BY `+quoteColumns("", t.key())+`, _no DESC
		ON CONFLICT (`+quoteColumns("", t.key())+`) DO UPDATE SET (`+quoteColumns("", columns)+`) = ROW (`+quoteColumns("excluded.", columns)+`)
		WHERE ROW (`+quoteColumns("was.", names)+`) IS DISTINCT FROM ROW (`+quoteColumns("excluded.", names)+`) AND (NOT $2 OR was._loaded <= excluded._loaded)`, args...)
	return experiment.ImportResult{Inserted: int(tag.RowsAffected()), Present: n - int(tag.RowsAffected())}, err
}
