package pgstore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
	"github.com/xpd-platform/xpd/experiment/internal/promotion"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// holdRow mirrors the flag_hold table.
type holdRow struct {
	Flag       string
	Holds      []impact.Hold
	HasHistory bool
}

// reviewHolds returns the holds of the affected flags after the change c, which tx has written. It reports the holds that a step of a merged
// apply lifts, and refuses an approval that would lift a hold which is younger than the request.
func reviewHolds(ctx context.Context, tx pgx.Tx, c impact.Change, a impact.Assessment, gate *tables.Gate, note experiment.Note) ([]holdRow, error) {
	flags := listAffectedFlags(c, a)
	if len(flags) == 0 || c.Tester != nil {
		return nil, nil
	}
	review, step := impact.ReviewHolds(c), promotion.MergedStepOf(ctx)
	rows, err := readHolds(ctx, tx, c.Before, flags, !review.IsUrgent() || step != nil)
	if err != nil {
		return nil, err
	}
	isPromoted := step != nil
	if gate.Request.ID != 0 {
		if err := tx.QueryRow(ctx, isPromotedSQL, c.Kind+" "+c.Key, gate.Request.ID).Scan(&isPromoted); err != nil {
			return nil, err
		}
	}
	for i, row := range rows {
		var kept []impact.Hold
		for _, h := range row.Holds {
			isUnreviewed := gate.Request.ID != 0 && h.At.After(gate.Request.At)
			switch {
			case !isPromoted && !isUnreviewed || !review.Lifts(h):
				kept = append(kept, h)
			case isUnreviewed:
				return nil, &experiment.AgreementError{Reason: h.DescribeUndoing() +
					". The change was requested before that decision: reject the change, and request it again if it is still needed"}
			case step != nil:
				step.Lifted = append(step.Lifted, h)
			}
		}
		if rows[i].Holds = kept; !isPromoted {
			rows[i].Holds = review.Decide(row.Flag, kept, note)
		}
	}
	return rows, nil
}

func listAffectedFlags(c impact.Change, a impact.Assessment) (flags []string) {
	for _, f := range a.Flags {
		flags = append(flags, f.Flag)
	}
	if c.Kind == impact.KindFlag && !slices.Contains(flags, c.Key) { // A kill switch need not change a value.
		flags = append(flags, c.Key)
	}
	return flags
}

// isPromotedSQL reports whether the apply of an exported file has stored the proposal or change request $2 for the object $1.
const isPromotedSQL = `SELECT EXISTS (SELECT FROM applied_definition WHERE object = $1 AND is_exported AND waiting_id = $2)`

const readHoldsSQL = `
SELECT flag, coalesce(holds, '[]'), coalesce(has_history, false)
FROM unnest($1::text[]) AS flag LEFT JOIN flag_hold USING (flag)
ORDER BY flag`

// readHolds returns a row for each flag. With withHistory, it adds the decisions that releases without holds have made, once for each flag.
// A kill switch must not wait for that.
func readHolds(ctx context.Context, tx pgx.Tx, d experiment.Definitions, flags []string, withHistory bool) ([]holdRow, error) {
	found, _ := tx.Query(ctx, readHoldsSQL, flags) // CollectRows returns the error.
	rows, err := pgx.CollectRows(found, pgx.RowToStructByPos[holdRow])
	if err != nil || !withHistory {
		return rows, err
	}
	for i, row := range rows {
		rows[i].HasHistory = true
		if _, exists := d.FindFlag(row.Flag); row.HasHistory || !exists {
			continue
		}
		var versions []impact.PastVersion
		for _, input := range impact.ListInputs(d, row.Flag) {
			past, err := readPastVersions(ctx, tx, d, input)
			if err != nil {
				return nil, fmt.Errorf("read the history of the %s %s: %w", input.Kind, input.Key, err)
			}
			versions = append(versions, past...)
		}
		rows[i].Holds = append(impact.ReplayHolds(d, row.Flag, versions), row.Holds...)
	}
	return rows, nil
}

// readPastVersions returns the versions of an object up to its version in d.
func readPastVersions(ctx context.Context, tx pgx.Tx, d experiment.Definitions, s impact.Subject) (past []impact.PastVersion, _ error) {
	if s.Kind == impact.KindExperiment {
		e, _ := d.FindExperiment(s.Key)
		histories, err := readHistories(ctx, tx, []experiment.Experiment{e})
		for _, v := range histories[e.ID] {
			if v.Version <= e.Version {
				past = append(past, impact.PastVersion{Kind: s.Kind, Key: s.Key, Definition: v.Experiment, Author: v.Author, Reason: v.Reason, At: v.UpdatedAt})
			}
		}
		return past, err
	}
	rows, err := readTarget(ctx, tx, experiment.TargetKind(s.Kind), s.Key)
	if errors.Is(err, experiment.ErrNotFound) { // The domain everyone need not be stored.
		return nil, nil
	}
	last, _ := impact.DescribeSubject(impact.Change{Subject: s, Before: d, After: d})
	for _, r := range rows {
		definition, _, err := r.decode()
		if err != nil {
			return nil, err
		}
		if r.Version <= last {
			past = append(past, impact.PastVersion{Kind: s.Kind, Key: s.Key, Definition: definition, Author: r.Author, Reason: r.Reason, At: r.At})
		}
	}
	return past, err
}

const writeHoldsSQL = `
INSERT INTO flag_hold (flag, holds, has_history) VALUES ($1, $2, $3)
ON CONFLICT (flag) DO UPDATE SET holds = excluded.holds, has_history = excluded.has_history`

func writeHolds(ctx context.Context, tx pgx.Tx, rows []holdRow) error {
	if len(rows) == 0 {
		return nil
	}
	var b pgx.Batch
	for _, r := range rows {
		b.Queue(writeHoldsSQL, r.Flag, append([]impact.Hold{}, r.Holds...), r.HasHistory)
	}
	return tx.SendBatch(ctx, &b).Close()
}
