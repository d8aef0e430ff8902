package pgstore

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// sharedRecord is the stored JSON form of a shared metric.
type sharedRecord struct {
	metricRecord

	Description string `json:"description,omitempty"`
	Default     bool   `json:"default,omitempty"` // new experiments get the metric automatically
}

func encodeSharedMetric(m experiment.SharedMetric) []byte {
	text, _ := json.Marshal(sharedRecord{metricRecord(m.Metric), m.Description, m.Default}) // A valid metric always marshals.
	return text
}

func (r sharedRecord) toSharedMetric(version int64, at time.Time) experiment.SharedMetric {
	return experiment.SharedMetric{
		Metric: experiment.Metric(r.metricRecord), Description: r.Description, Default: r.Default, Version: version, UpdatedAt: at.UTC(),
	}
}

// sharedMetricsSQL returns the newest version of each shared metric. A version without a definition marks a deleted metric.
const sharedMetricsSQL = `
SELECT definition, version, at
FROM (SELECT DISTINCT ON (key) key, definition, version, at FROM shared_metric ORDER BY key, version DESC) newest
WHERE definition IS NOT NULL
ORDER BY key`

func readSharedMetrics(ctx context.Context, q tables.Querier) ([]experiment.SharedMetric, error) {
	rows, err := q.Query(ctx, sharedMetricsSQL)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (experiment.SharedMetric, error) {
		var r sharedRecord
		var version int64
		var at time.Time
		err := row.Scan(&r, &version, &at)
		return r.toSharedMetric(version, at), err
	})
}

// SharedMetrics returns the metrics that experiments share, sorted by key.
func (s *Store) SharedMetrics(ctx context.Context) ([]experiment.SharedMetric, error) {
	var sharedMetrics []experiment.SharedMetric
	err := s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		sharedMetrics, err = readSharedMetrics(ctx, c)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list shared metrics: %w", err)
	}
	return sharedMetrics, nil
}

const insertSharedSQL = `INSERT INTO shared_metric (key, version, definition, at, author, reason) VALUES ($1, $2, $3, $4, $5, $6)`

// writeSharedMetric stores the next version of a shared metric, and returns its number. A nil definition deletes the metric.
func writeSharedMetric(ctx context.Context, tx pgx.Tx, key string, definition []byte, at time.Time, note experiment.Note) (int64, error) {
	var latest int64
	if err := tx.QueryRow(ctx, `SELECT coalesce(max(version), 0) FROM shared_metric WHERE key = $1`, key).Scan(&latest); err != nil {
		return 0, err
	}
	version := tables.NextVersion(ctx, latest)
	_, err := tx.Exec(ctx, insertSharedSQL, key, version, definition, at, note.Author, note.Reason)
	return version, err
}

// PutSharedMetric creates or updates a shared metric, without changing any experiment. version must be the current
// version, or 0 to skip that check. It returns an *experiment.InvalidError or experiment.ErrConflict.
func (s *Store) PutSharedMetric(ctx context.Context, m experiment.SharedMetric, version int64) (experiment.SharedMetric, error) {
	if err := m.Validate(); err != nil {
		return experiment.SharedMetric{}, err
	}
	if err := s.compiler.checkFilters("", m.Metric); err != nil {
		return experiment.SharedMetric{}, err
	}
	note, text := experiment.NoteOf(ctx), encodeSharedMetric(m)
	err := s.change(ctx, func(ctx context.Context, tx pgx.Tx) (done bool, err error) {
		sharedMetrics, err := readSharedMetrics(ctx, tx)
		if err != nil {
			return false, err
		}
		old := sharedByKey(sharedMetrics, m.Key)
		if bytes.Equal(encodeSharedMetric(old), text) { // An earlier attempt of this call may have stored it.
			m = old
			return true, nil
		}
		if version != 0 && old.Version != version {
			return false, experiment.ErrConflict
		}
		if err := m.CheckDefaults(sharedMetrics); err != nil {
			return false, err
		}
		if err := requireMetricSupport(ctx, tx, "", m.Metric); err != nil {
			return false, err
		}
		m.UpdatedAt = s.timestamp()
		m.Version, err = writeSharedMetric(ctx, tx, m.Key, text, m.UpdatedAt, note)
		return false, err
	})
	if err != nil {
		return experiment.SharedMetric{}, fmt.Errorf("save shared metric %q: %w", m.Key, err)
	}
	return m, nil
}

// DeleteSharedMetric deletes a shared metric. Experiments keep their copies. It returns experiment.ErrConflict unless
// version is the current version or 0. Deleting an unknown metric is not an error.
func (s *Store) DeleteSharedMetric(ctx context.Context, key string, version int64) error {
	note := experiment.NoteOf(ctx)
	err := s.change(ctx, func(ctx context.Context, tx pgx.Tx) (done bool, err error) {
		sharedMetrics, err := readSharedMetrics(ctx, tx)
		switch old := sharedByKey(sharedMetrics, key); {
		case err != nil || old.Version == 0:
			return true, err
		case version != 0 && old.Version != version:
			return false, experiment.ErrConflict
		}
		_, err = writeSharedMetric(ctx, tx, key, nil, s.timestamp(), note)
		return false, err
	})
	if err != nil {
		return fmt.Errorf("delete shared metric %q: %w", key, err)
	}
	return nil
}

// sharedByKey returns the metric with the given key, or the zero value.
func sharedByKey(sharedMetrics []experiment.SharedMetric, key string) experiment.SharedMetric {
	if i := slices.IndexFunc(sharedMetrics, func(m experiment.SharedMetric) bool { return m.Key == key }); i >= 0 {
		return sharedMetrics[i]
	}
	return experiment.SharedMetric{}
}

// resolveSharedMetrics fills in the shared metrics that d refers to. previous is the experiment's previous version, or nil
// for a new experiment, which also gets the default metrics.
func resolveSharedMetrics(ctx context.Context, q tables.Querier, d experiment.Definition, previous *experiment.Experiment) (experiment.Definition, error) {
	sharedMetrics, err := readSharedMetrics(ctx, q)
	if err != nil {
		return d, err
	}
	if previous == nil {
		d = d.WithDefaults(sharedMetrics)
	}
	return d.WithShared(sharedMetrics, previous)
}
