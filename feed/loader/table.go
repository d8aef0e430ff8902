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

// table is one that a feed fills. It is xpd's, not the feeds' role's, which could else give it a
// trigger that runs with xpd's rights.
type table struct {
	*feed.Table

	feed string
}

func sqlType(kind string) string {
	return map[string]string{
		"text": "text", "integer": "bigint", "number": "numeric", "bool": "boolean", "date": "date", "time": "timestamp with time zone", "json": "jsonb",
	}[kind]
}

func (t table) name() string { return pgx.Identifier{feed.Schema, t.Name}.Sanitize() }

func (t table) key() []string {
	if len(t.Key) == 0 {
		return []string{"_feed", "_file", "_line"}
	}
	return t.Key
}

// list quotes names, each after a prefix.
func list(prefix string, names []string) string {
	all := make([]string, len(names))
	for i, name := range names {
		all[i] = prefix + pgx.Identifier{name}.Sanitize()
	}
	return strings.Join(all, ", ")
}

const tableSQL = `
SELECT c.relkind = 'r' AND pg_get_userbyid(c.relowner) = current_user,
	(SELECT jsonb_object_agg(attname, format_type(atttypid, NULL)) FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped),
	ARRAY(SELECT attname::text FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY (indkey) WHERE indrelid = c.oid AND indisprimary)
FROM pg_class c WHERE c.oid = to_regclass($1)`

// ensure makes the table, or gives it the columns that are new.
func (t table) ensure(ctx context.Context, tx pgx.Tx) error {
	var ours bool
	var types map[string]string
	var key []string
	err := tx.QueryRow(ctx, tableSQL, t.name()).Scan(&ours, &types, &key)
	missing := errors.Is(err, pgx.ErrNoRows)
	switch {
	case missing:
	case err != nil:
		return err
	case !ours:
		return errors.New("is there already, and no feed has made it: choose another name")
	case !slices.Equal(slices.Sorted(slices.Values(key)), slices.Sorted(slices.Values(t.key()))):
		return fmt.Errorf("has the key %s: choose another name for one with a new key, and run the range again", strings.Join(key, ", "))
	}
	var added []string
	for _, c := range t.Columns {
		if has, known := types[c.Name]; !known {
			added = append(added, list("", []string{c.Name})+" "+sqlType(c.Value))
		} else if has != sqlType(c.Value) {
			return fmt.Errorf("has %s as %s: choose another name for a column of a new type, and run the range again", c.Name, has)
		}
	}
	if missing {
		_, err = tx.Exec(ctx, `CREATE TABLE `+t.name()+` (`+strings.Join(added, ", ")+
			`, _feed text NOT NULL, _file text NOT NULL, _line bigint NOT NULL, _loaded timestamptz NOT NULL, PRIMARY KEY (`+list("", t.key())+`))`)
	} else if len(added) > 0 {
		_, err = tx.Exec(ctx, `ALTER TABLE `+t.name()+` ADD `+strings.Join(added, ", ADD "))
	}
	return err
}

// clear deletes what an earlier content of a file had in those lines of a part that have no row now.
// So a file is replaced part by part, and readers never find it gone.
func (t table) clear(ctx context.Context, tx pgx.Tx, file string, part *convert.Part, last bool) error {
	kept, through := make([]int64, len(part.From)), part.Through
	for i, l := range part.From {
		kept[i] = l.No
	}
	if last {
		through = math.MaxInt64
	}
	_, err := tx.Exec(ctx, `DELETE FROM `+t.name()+` WHERE _feed = $1 AND _file = $2 AND _line > $3 AND _line <= $4 AND _line NOT IN (SELECT unnest($5::bigint[]))`,
		t.feed, file, part.After, through, kept)
	return err
}

func (t table) rename(ctx context.Context, tx pgx.Tx, from, to string) error {
	_, err := tx.Exec(ctx, `UPDATE `+t.name()+` SET _file = $3 WHERE _feed = $1 AND _file = $2`, t.feed, from, to)
	return err
}

// insert lets the last of the rows with one key count. One that was given back replaces none that came after it.
func (t table) insert(ctx context.Context, tx pgx.Tx, part *convert.Part, now time.Time) (experiment.ImportResult, error) {
	n := len(part.Table)
	files, lines, times, late := make([]string, n), make([]int64, n), make([]time.Time, n), false
	for i, l := range part.From {
		files[i], lines[i], times[i], late = l.Shape.File, l.No, cmp.Or(l.Shape.Met, now), !l.Shape.Met.IsZero()
	}
	args, arrays, values := []any{t.feed, late, files, lines, times}, "$3::text[], $4::bigint[], $5::timestamptz[]", ""
	for j, c := range t.Columns {
		column := make([]*string, n)
		for i, row := range part.Table {
			column[i] = row[j]
		}
		args = append(args, column)
		arrays += fmt.Sprintf(", $%d::text[]", len(args))
		values += fmt.Sprintf("%s::%s AS %[1]s, ", list("", []string{c.Name}), sqlType(c.Value))
	}
	names := t.Columns.Names()
	all := append(slices.Clone(names), "_feed", "_file", "_line", "_loaded")
	tag, err := tx.Exec(ctx, `
		INSERT INTO `+t.name()+` AS was (`+list("", all)+`)
		SELECT DISTINCT ON (`+list("", t.key())+`) `+list("", all)+`
		FROM (
			SELECT `+values+`$1::text AS _feed, _file, _line, _loaded, _no
			FROM unnest(`+arrays+`) WITH ORDINALITY told (_file, _line, _loaded, `+list("", names)+`, _no)
		) typed
		ORDER BY `+list("", t.key())+`, _no DESC
		ON CONFLICT (`+list("", t.key())+`) DO UPDATE SET (`+list("", all)+`) = ROW (`+list("excluded.", all)+`)
		WHERE ROW (`+list("was.", names)+`) IS DISTINCT FROM ROW (`+list("excluded.", names)+`) AND (NOT $2 OR was._loaded <= excluded._loaded)`, args...)
	return experiment.ImportResult{Inserted: int(tag.RowsAffected()), Present: n - int(tag.RowsAffected())}, err
}
