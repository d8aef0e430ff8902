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
)

// sharedRecord is how a shared metric is stored.
type sharedRecord struct {
	metricRecord

	Description string `json:"description,omitempty"`
	Default     bool   `json:"default,omitempty"`
}

func encodeShared(m experiment.SharedMetric) []byte {
	text, _ := json.Marshal(sharedRecord{metricRecord(m.Metric), m.Description, m.Default}) // a valid one has a form
	return text
}

func (r sharedRecord) domain(version int64, at time.Time) experiment.SharedMetric {
	return experiment.SharedMetric{
		Metric: experiment.Metric(r.metricRecord), Description: r.Description, Default: r.Default, Version: version, UpdatedAt: at.UTC(),
	}
}

const sharedMetricsSQL = `
SELECT definition, version, at
FROM (SELECT DISTINCT ON (key) key, definition, version, at FROM shared_metric ORDER BY key, version DESC) newest
WHERE definition IS NOT NULL
ORDER BY key`

func readShared(ctx context.Context, q querier) ([]experiment.SharedMetric, error) {
	rows, err := q.Query(ctx, sharedMetricsSQL)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (experiment.SharedMetric, error) {
		var r sharedRecord
		var version int64
		var at time.Time
		err := row.Scan(&r, &version, &at)
		return r.domain(version, at), err
	})
}

// SharedMetrics returns the metrics that experiments share, sorted by key.
func (t Targets) SharedMetrics(ctx context.Context) ([]experiment.SharedMetric, error) {
	var all []experiment.SharedMetric
	err := t.s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		all, err = readShared(ctx, c)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list shared metrics: %w", err)
	}
	return all, nil
}

const insertSharedSQL = `
INSERT INTO shared_metric (key, version, definition, at, author, reason)
SELECT $1, coalesce(max(version), 0) + 1, $2, $3, $4, $5 FROM shared_metric WHERE key = $1
RETURNING version`

// PutSharedMetric makes or changes one, whose version must be the given one; 0 stands for any. It
// returns an *experiment.InvalidError or experiment.ErrConflict. No experiment changes by it.
func (t Targets) PutSharedMetric(ctx context.Context, m experiment.SharedMetric, version int64) (experiment.SharedMetric, error) {
	if err := m.Validate(); err != nil {
		return experiment.SharedMetric{}, err
	}
	note, text := experiment.NoteOf(ctx), encodeShared(m)
	err := t.s.change(ctx, func(ctx context.Context, tx pgx.Tx) (done bool, err error) {
		all, err := readShared(ctx, tx)
		if err != nil {
			return false, err
		}
		old := sharedByKey(all, m.Key)
		if bytes.Equal(encodeShared(old), text) { // perhaps by an earlier try of this very call
			m = old
			return true, nil
		}
		if version != 0 && old.Version != version {
			return false, experiment.ErrConflict
		}
		if err := m.CheckDefaults(all); err != nil {
			return false, err
		}
		m.UpdatedAt = t.s.stamp()
		return false, tx.QueryRow(ctx, insertSharedSQL, m.Key, text, m.UpdatedAt, note.Author, note.Reason).Scan(&m.Version)
	})
	if err != nil {
		return experiment.SharedMetric{}, fmt.Errorf("shared metric %q: %w", m.Key, err)
	}
	return m, nil
}

// DeleteSharedMetric deletes the given version of one, 0 for any, or returns experiment.ErrConflict.
// Experiments keep their copies. To delete what is not there is no mistake.
func (t Targets) DeleteSharedMetric(ctx context.Context, key string, version int64) error {
	note := experiment.NoteOf(ctx)
	err := t.s.change(ctx, func(ctx context.Context, tx pgx.Tx) (done bool, err error) {
		all, err := readShared(ctx, tx)
		switch old := sharedByKey(all, key); {
		case err != nil || old.Version == 0:
			return true, err
		case version != 0 && old.Version != version:
			return false, experiment.ErrConflict
		}
		_, err = tx.Exec(ctx, insertSharedSQL, key, nil, t.s.stamp(), note.Author, note.Reason)
		return false, err
	})
	if err != nil {
		return fmt.Errorf("delete shared metric %q: %w", key, err)
	}
	return nil
}

// sharedByKey returns the zero one if there is none.
func sharedByKey(all []experiment.SharedMetric, key string) experiment.SharedMetric {
	if i := slices.IndexFunc(all, func(m experiment.SharedMetric) bool { return m.Key == key }); i >= 0 {
		return all[i]
	}
	return experiment.SharedMetric{}
}

// withShared fills in the shared metrics of d, which follows was or, if that is nil, is new.
func withShared(ctx context.Context, q querier, d experiment.Definition, was *experiment.Experiment) (experiment.Definition, error) {
	all, err := readShared(ctx, q)
	if err != nil {
		return d, err
	}
	if was == nil {
		d = d.WithDefaults(all)
	}
	return d.WithShared(all, was)
}
