package loader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/feed/convert"
)

const (
	keptRejects = 100_000 // of one file
	keptFor     = 30 * 24 * time.Hour
)

// clean returns a text that PostgreSQL takes.
func clean(s string) string {
	return strings.ReplaceAll(strings.ToValidUTF8(s, "\ufffd"), "\x00", "\ufffd")
}

func cleanAll(all []string) []string {
	out := make([]string, len(all))
	for i, s := range all {
		out[i] = clean(s)
	}
	return out
}

// keepRejects replaces those that the same lines were in an earlier content of the file.
func keepRejects(ctx context.Context, tx pgx.Tx, feed int32, f file, rejects []convert.Reject) error {
	if len(rejects) == 0 {
		return nil
	}
	rows, raws := make([][]any, len(rejects)), make([]string, len(rejects))
	for i, r := range rejects {
		raws[i] = clean(r.Raw)
		rows[i] = []any{feed, f.Name, f.Modified, f.Sum, r.No, clean(r.Reason), raws[i], cleanAll(r.Shape.Names), cleanAll(r.Cells), clean(r.Order), f.Began}
	}
	_, err := tx.Exec(ctx, `DELETE FROM feed_reject WHERE feed = $1 AND file = $2 AND sum <> $3 AND $3 <> '' AND raw IN (SELECT unnest($4::text[]))`, feed, f.Name, f.Sum, raws)
	if err == nil {
		columns := []string{"feed", "file", "modified", "sum", "line", "reason", "raw", "names", "cells", "order_id", "at"}
		_, err = tx.CopyFrom(ctx, pgx.Identifier{"feed_reject"}, columns, pgx.CopyFromRows(rows))
	}
	if err != nil {
		return fmt.Errorf("keep rejects: %w", err)
	}
	return nil
}

// Rejects returns the next ones after an id.
func (s Store) Rejects(ctx context.Context, name string, after int64) ([]client.FeedReject, error) {
	all, err := collect[client.FeedReject](ctx, s.DB, `
		SELECT id, file, line, reason, raw, names, cells FROM feed_reject WHERE feed = (SELECT id FROM feed WHERE name = $1) AND id > $2 ORDER BY id LIMIT 1000`, name, after)
	if err == nil && len(all) == 0 {
		_, err = s.Get(ctx, name)
	}
	return all, err
}

// givableSQL leaves out the lines of a file of which nothing was loaded, as that comes again, and,
// where lines are added up ($2), those of which nobody knows the order.
const givableSQL = `feed = $1 AND sum <> '' AND (NOT $2 OR order_id <> '')`

// GiveBack has the next run load rejects as they are mended, or all as they are, and returns how many
// wait for that. The other lines of their orders go with them.
func (s Store) GiveBack(ctx context.Context, name string, mended []client.FeedReject) (int64, error) {
	taken := new(int64) // a try that was given up may still write it
	err := s.edit(ctx, name, func(ctx context.Context, tx pgx.Tx, r *row) error {
		to := parse(r.Name, r.Text, s.Now()).To
		sums := to.Events != nil && to.Events.SumLines
		var b pgx.Batch
		for _, m := range mended {
			if len(m.Cells) == 0 || len(m.Cells) != len(m.Names) {
				return refuse("takes reject %d back with a cell for each name only", m.ID)
			}
			b.Queue(`UPDATE feed_reject SET back = true, names = $4, cells = $5 WHERE `+givableSQL+` AND id = $3`, r.ID, sums, m.ID, cleanAll(m.Names), cleanAll(m.Cells))
		}
		b.Queue(`UPDATE feed_reject SET back = true WHERE `+givableSQL+` AND cells <> '{}' AND NOT back
			AND ($3 OR $2 AND (file, sum, order_id) IN (SELECT file, sum, order_id FROM feed_reject WHERE feed = $1 AND back))`, r.ID, sums, len(mended) == 0)
		b.Queue(`SELECT count(*) FROM feed_reject WHERE feed = $1 AND back`, r.ID).QueryRow(func(r pgx.Row) error { return r.Scan(taken) })
		if err := tx.SendBatch(ctx, &b).Close(); err != nil {
			return err
		}
		if *taken > client.MaxGivenBack {
			return refuse("takes %d rejects back at once, not %d: give some, or run their range again", client.MaxGivenBack, *taken)
		}
		return r.ask()
	})
	if err != nil {
		return 0, err
	}
	return *taken, nil
}

// given are rejects on their way back.
type given struct {
	lines []convert.Line
	ids   map[lineOf]int64
}

type lineOf struct {
	shape *convert.Shape
	no    int64
}

func (r *run) readGiven(ctx context.Context) (given, error) {
	rows, err := collect[struct {
		ID, Line       int64
		File, Sum, Raw string
		Modified, At   time.Time
		Names, Cells   []string
	}](ctx, r.o.Store.DB, `SELECT id, line, file, sum, raw, modified, at, names, cells FROM feed_reject WHERE feed = $1 AND back ORDER BY id`, r.id)
	g := given{ids: map[lineOf]int64{}}
	var shape *convert.Shape
	for i, row := range rows {
		if i == 0 || row.File != shape.File || row.Sum != rows[i-1].Sum || !slices.Equal(row.Names, shape.Names) {
			shape = &convert.Shape{File: row.File, Modified: row.Modified, Met: row.At, Names: row.Names}
		}
		g.lines, g.ids[lineOf{shape, row.Line}] = append(g.lines, convert.Line{Shape: shape, No: row.Line, Raw: row.Raw, Cells: row.Cells}), row.ID
	}
	return g, err
}

// takeBack loads what was given back, in the one transaction in which those cease to be rejects.
func (r *run) takeBack(ctx context.Context) error {
	g, err := r.readGiven(ctx)
	if err != nil || len(g.lines) == 0 {
		return err
	}
	ids := make([]int64, 0, len(g.lines))
	for _, l := range g.lines {
		ids = append(ids, g.ids[lineOf{l.Shape, l.No}])
	}
	const keep = `UPDATE feed_reject SET back = false WHERE id = ANY ($1) AND back`
	plan, err := r.converter.Survey(ctx, convert.Lines(g.lines), r.o.Store.Now())
	if err != nil {
		return errors.Join(fmt.Errorf("the rejects that were given back stay: %w", err), r.o.Store.transact(ctx, func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, keep, ids)
			return err
		}))
	}
	return plan.Parts(ctx, 2*len(ids)+1, 0, func(_ int, part *convert.Part, _ bool) error {
		return r.store(ctx, part, false, func(ctx context.Context, tx pgx.Tx, st *state, store func() (experiment.ImportResult, error)) error {
			if tag, err := tx.Exec(ctx, keep, ids); err != nil || tag.RowsAffected() == 0 {
				return err
			}
			counts, rejects, err := account(part, store)
			if err != nil {
				return err
			}
			st.count(counts, r.o.Store.Now())
			return g.settle(ctx, tx, ids, rejects)
		})
	})
}

// settle deletes those of ids that are not rejected again.
func (g given) settle(ctx context.Context, tx pgx.Tx, ids []int64, rejects []convert.Reject) error {
	again, reasons := []int64{}, []string{}
	for _, r := range rejects {
		again, reasons = append(again, g.ids[lineOf{r.Shape, r.No}]), append(reasons, clean(r.Reason))
	}
	var b pgx.Batch
	b.Queue(`UPDATE feed_reject r SET reason = told.reason FROM unnest($1::bigint[], $2::text[]) told (id, reason) WHERE r.id = told.id`, again, reasons)
	b.Queue(`DELETE FROM feed_reject WHERE id IN (SELECT unnest($1::bigint[]) EXCEPT SELECT unnest($2::bigint[]))`, ids, again)
	return tx.SendBatch(ctx, &b).Close()
}
