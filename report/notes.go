package report

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// maxNotes is the maximum number of notes per experiment.
const maxNotes = 200

const (
	noteColumns = `id, text, coalesce(to_char(first_day, 'YYYY-MM-DD'), ''), coalesce(to_char(last_day, 'YYYY-MM-DD'), ''), author, at`

	// putNoteSQL inserts or replaces a note. It returns no row if the experiment already has $8 other notes.
	putNoteSQL = `
INSERT INTO note (experiment_id, id, text, first_day, last_day, author, at)
SELECT $1, $2, $3, nullif($4, '')::date, nullif($5, '')::date, $6, $7
WHERE $8 > (SELECT count(*) FROM note WHERE experiment_id = $1 AND id <> $2)
ON CONFLICT (experiment_id, id) DO UPDATE
SET text = excluded.text, first_day = excluded.first_day, last_day = excluded.last_day, author = excluded.author, at = excluded.at
RETURNING ` + noteColumns
)

var errNoWriter = errors.New("report: cannot change notes because Options.Writer is not set")

// Notes returns the notes of an experiment, newest first, or experiment.ErrNotFound.
func (r *Reporter) Notes(ctx context.Context, key string) (out content.Notes, err error) {
	e, err := r.o.Experiments.Experiment(ctx, key)
	if err != nil {
		return out, err
	}
	err = r.o.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		rows, err := c.Query(ctx, `SELECT `+noteColumns+` FROM note WHERE experiment_id = $1 ORDER BY at DESC, id`, e.ID)
		if err == nil {
			out.Notes, err = pgx.CollectRows(rows, pgx.RowToStructByPos[content.Note])
		}
		return err
	})
	if err != nil {
		return out, fmt.Errorf("list the notes on experiment %q: %w", key, err)
	}
	return out, nil
}

// PutNote stores a note, replacing any note with the same ID. It returns experiment.ErrNotFound for an unknown
// experiment, and an *experiment.InvalidError for an invalid note.
func (r *Reporter) PutNote(ctx context.Context, key string, n content.Note) (out content.Note, err error) {
	if err := n.Validate(); err != nil {
		return out, err
	}
	err = r.changeNotes(ctx, key, func(ctx context.Context, c *pgx.Conn, id int32) error {
		rows, err := c.Query(ctx, putNoteSQL, id, n.ID, n.Text, n.FirstDay, n.LastDay, n.Author, r.o.Now(), maxNotes)
		if err == nil {
			out, err = pgx.CollectOneRow(rows, pgx.RowToStructByPos[content.Note])
		}
		return err
	})
	if errors.Is(err, pgx.ErrNoRows) {
		err = analysis.Invalid("text", "the experiment already has the maximum of %d notes: delete a note first", maxNotes)
	}
	return out, err
}

// DeleteNote deletes a note if it exists. Errors are as in PutNote.
func (r *Reporter) DeleteNote(ctx context.Context, key, note string) error {
	if err := (content.Note{ID: note, Text: "any"}).Validate(); err != nil {
		return err
	}
	return r.changeNotes(ctx, key, func(ctx context.Context, c *pgx.Conn, id int32) error {
		_, err := c.Exec(ctx, `DELETE FROM note WHERE experiment_id = $1 AND id = $2`, id, note)
		return err
	})
}

// changeNotes calls change with a read-write connection and the ID of the experiment with the given key.
func (r *Reporter) changeNotes(ctx context.Context, key string, change func(context.Context, *pgx.Conn, int32) error) error {
	if r.o.Writer == nil {
		return errNoWriter
	}
	e, err := r.o.Experiments.Experiment(ctx, key)
	if err != nil {
		return err
	}
	if err := r.o.Writer.Do(ctx, func(ctx context.Context, c *pgx.Conn) error { return change(ctx, c, e.ID) }); err != nil {
		return fmt.Errorf("cannot change the notes on experiment %q: %w", key, err)
	}
	return nil
}
