package frozen

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/dblock"
	"github.com/xpd-platform/xpd/internal/oldaggregates"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/interim"
)

// CanDropAggregates reports whether the incremental aggregates exist, and no major upgrade replicates their tables.
func CanDropAggregates(ctx context.Context, tx pgx.Tx) (can bool, err error) {
	err = tx.QueryRow(ctx, `SELECT to_regclass('kept_run') IS NOT NULL AND NOT EXISTS (SELECT FROM pg_publication WHERE pubname LIKE 'xpd\_upgrade%')`).Scan(&can)
	return can, err
}

// DropAggregates converts the results that earlier releases have stored as incremental aggregates, and then drops the aggregates.
// No node may run such a release. runs is the result of AllRuns. If a table is in use, DropAggregates keeps the converted
// results and returns false.
func DropAggregates(ctx context.Context, db pgtx.Writer, runs []experiment.Experiment) (dropped bool, err error) {
	done := new(bool)
	err = pgtx.Write(ctx, db, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `SELECT pg_advisory_xact_lock(`+dblock.Aggregates+`)`); err != nil {
			return err
		}
		if exist, err := HasAggregates(ctx, tx); err != nil || !exist {
			return err
		}
		if err := convertAll(ctx, tx, runs); err != nil {
			return err
		}
		err := pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error {
			_, err := tx.Exec(ctx, oldaggregates.DropSQL)
			return err
		})
		*done = err == nil
		if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgErr.Code == pgerrcode.LockNotAvailable {
			return nil
		}
		return err
	})
	if err != nil {
		return false, fmt.Errorf("cannot drop the incremental aggregates of the earlier release: %w", err)
	}
	return *done, nil
}

// convertAll converts all runs. It then unregisters the runs that are not frozen, so that the old triggers record no more changes.
func convertAll(ctx context.Context, tx pgx.Tx, runs []experiment.Experiment) error {
	v, err := eventsql.NewView(ctx, tx)
	if err != nil {
		return err
	}
	type keptRun struct {
		ID     int32
		Frozen bool
	}
	rows, _ := tx.Query(ctx, `SELECT run_id, frozen FROM kept_run WHERE scope <> '' ORDER BY run_id`) // CollectRows returns the error.
	kept, err := pgx.CollectRows(rows, pgx.RowToStructByPos[keptRun])
	if err != nil {
		return err
	}
	for _, k := range kept {
		switch i := slices.IndexFunc(runs, func(e experiment.Experiment) bool { return e.Run.ID == k.ID }); {
		case i >= 0 && k.Frozen:
			err = errors.Join(convertVerdict(ctx, tx, runs[i]), convertResult(ctx, v, runs[i]))
		case i >= 0:
			err = convertVerdict(ctx, tx, runs[i])
		case k.Frozen:
			err = errors.New("no experiment has this run")
		}
		if err != nil {
			return fmt.Errorf("cannot convert the run with the ID %d: %w", k.ID, err)
		}
	}
	_, err = tx.Exec(ctx, `DELETE FROM kept_run WHERE NOT frozen`)
	return err
}

// convertResult stores a run's final result in the current format, and verifies that the stored row gives the same report.
func convertResult(ctx context.Context, v eventsql.View, e experiment.Experiment) error {
	converted, err := Load(ctx, v, e)
	if err != nil {
		return err
	}
	if converted == nil {
		return errors.New("the run is frozen, but has not stopped")
	}
	if err := converted.Store(ctx, v.Tx, e); err != nil {
		return err
	}
	stored, err := loadStored(ctx, v.Tx, e)
	if err != nil {
		return err
	}
	weights, err := v.Weights(ctx, e.ID)
	if err != nil {
		return err
	}
	var texts [2][]byte
	for i, r := range []*Result{converted, stored} {
		var report content.Report
		if _, err := r.Fill(ctx, v.Tx, e, weights, content.Settings{}, &report); err != nil {
			return err
		}
		if texts[i], err = json.Marshal(report); err != nil {
			return err
		}
	}
	if !bytes.Equal(texts[0], texts[1]) {
		return errors.New("the converted result gives a different report")
	}
	return nil
}

// convertVerdict keeps a significant interim analysis that release 0.3 has stored with the aggregates.
func convertVerdict(ctx context.Context, tx pgx.Tx, e experiment.Experiment) error {
	spec, err := readLegacySpec(ctx, tx, e.Run.ID)
	if err != nil || spec.Look == nil || e.PlannedUnits == 0 || spec.Planned != e.PlannedUnits || !reflect.DeepEqual(spec.Metrics, bareMetrics(e)) {
		return err
	}
	if significant, err := analysis.HasVerdict(ctx, analysis.Recording{Strata: spec.Strata}.Source(), e, *spec.Look); err != nil || !significant {
		return err
	}
	if _, err := tx.Exec(ctx, `DELETE FROM interim_analysis WHERE run_id = $1 AND no = $2`, e.Run.ID, spec.Look.No); err != nil {
		return err
	}
	spec.Look.Final = true
	return interim.Store(ctx, tx, e, []analysis.InterimAnalysis{*spec.Look})
}
