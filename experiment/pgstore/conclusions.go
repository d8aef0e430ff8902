package pgstore

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

const conclusionsSQL = `SELECT run_no, text, author, at FROM conclusion WHERE experiment_id = $1 ORDER BY run_no`

// ListConclusions returns the conclusions of an experiment, sorted by run, or experiment.ErrNotFound.
func (s *Store) ListConclusions(ctx context.Context, key string) (conclusions []experiment.Conclusion, err error) {
	err = s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		e, err := readExperiment(ctx, c, key)
		if err != nil {
			return err
		}
		rows, err := c.Query(ctx, conclusionsSQL, e.ID)
		if err != nil {
			return err
		}
		conclusions, err = pgx.AppendRows([]experiment.Conclusion{}, rows, func(r pgx.CollectableRow) (experiment.Conclusion, error) {
			found, err := pgx.RowToStructByPos[experiment.Conclusion](r)
			found.At = found.At.UTC()
			return found, err
		})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the conclusions of experiment %q: %w", key, err)
	}
	return conclusions, nil
}

const putConclusionSQL = `
INSERT INTO conclusion (experiment_id, run_no, text, author, at) VALUES ($1, $2, $3, $4, $5)
ON CONFLICT (experiment_id, run_no) DO UPDATE SET text = excluded.text, author = excluded.author, at = excluded.at`

// PutConclusion stores c with the current time, and replaces any earlier conclusion of the run c.Run. It returns
// experiment.ErrNotFound, or an *experiment.InvalidError if the text is invalid or the run has not ended.
func (s *Store) PutConclusion(ctx context.Context, key string, c experiment.Conclusion) (experiment.Conclusion, error) {
	if err := c.Validate(); err != nil {
		return experiment.Conclusion{}, err
	}
	c.At = s.timestamp()
	return c, s.changeConclusion(ctx, key, c.Run, func(ctx context.Context, tx pgx.Tx, id int32) error {
		_, err := tx.Exec(ctx, putConclusionSQL, id, c.Run, c.Text, c.Author, c.At)
		return err
	})
}

// DeleteConclusion deletes the conclusion of a run, if there is one. It returns the errors of PutConclusion.
func (s *Store) DeleteConclusion(ctx context.Context, key string, run int) error {
	return s.changeConclusion(ctx, key, run, func(ctx context.Context, tx pgx.Tx, id int32) error {
		tag, err := tx.Exec(ctx, `DELETE FROM conclusion WHERE experiment_id = $1 AND run_no = $2`, id, run)
		if err == nil && tag.RowsAffected() == 0 { // The standbys may not yet have the deletion of an earlier attempt.
			_, err = tx.Exec(ctx, tables.AwaitStandbysSQL)
		}
		return err
	})
}

// changeConclusion calls change with the ID of the experiment, if the run has ended. It needs no lock, because a run
// that has ended never continues.
func (s *Store) changeConclusion(ctx context.Context, key string, run int, change func(context.Context, pgx.Tx, int32) error) error {
	err := pgtx.Write(ctx, s.db, func(ctx context.Context, tx pgx.Tx) error {
		e, err := readExperiment(ctx, tx, key)
		if err != nil {
			return err
		}
		if err := e.CheckRunEnded(run); err != nil {
			return err
		}
		return change(ctx, tx, e.ID)
	})
	if err != nil {
		return fmt.Errorf("change the conclusion of experiment %q: %w", key, err)
	}
	return nil
}
