package pgstore

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/promotion"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/applyplan"
)

// ReadCluster returns the definitions as they were before the set's changes.
func (set *ChangeSet) ReadCluster(ctx context.Context) (c applyplan.Cluster, err error) {
	d := set.before
	c = applyplan.Cluster{Domains: d.Domains, Segments: d.Segments, Layers: d.Layers, Experiments: d.Experiments}
	list, err := set.Store.flags.List(ctx, experiment.DefaultStaleDays)
	if err != nil {
		return c, err
	}
	c.Flags = list.Flags
	c.Metrics, err = readSharedMetrics(ctx, set.tx)
	return c, err
}

const recordsSQL = `
SELECT object, is_exported, coalesce(applied::text, ''), coalesce(waiting::text, ''), waiting_version, waiting_id, waiting_prefer
FROM applied_definition`

// ReadRecords returns what earlier applies have recorded.
func (set *ChangeSet) ReadRecords(ctx context.Context) ([]promotion.Record, error) {
	rows, err := set.tx.Query(ctx, recordsSQL)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowToStructByPos[promotion.Record])
}

const writeRecordSQL = `
INSERT INTO applied_definition (object, is_exported, applied, waiting, waiting_version, waiting_id, waiting_prefer)
VALUES ($1, $2, nullif($3, '')::json, nullif($4, '')::json, $5, $6, $7)
ON CONFLICT (object, is_exported) DO UPDATE
SET applied = excluded.applied, waiting = excluded.waiting, waiting_version = $5, waiting_id = $6, waiting_prefer = $7`

// WriteRecords replaces the records of the same objects.
func (set *ChangeSet) WriteRecords(ctx context.Context, records []promotion.Record) error {
	var b pgx.Batch
	for _, r := range records {
		b.Queue(writeRecordSQL, r.Object, r.IsExported, r.Applied, r.Waiting, r.WaitingVersion, r.WaitingID, r.WaitingPrefer)
	}
	return set.tx.SendBatch(ctx, &b).Close()
}

const findPendingSQL = `
SELECT coalesce(
	(SELECT id FROM feature_flag_proposal WHERE $1 = 'flag' AND key = $2 AND NOT approved),
	(SELECT max(id) FROM change_request WHERE $1 <> 'flag' AND kind = $1 AND key = $2 AND status = 'pending' AND topic = ''), 0)`

// FindPending implements promotion.Histories.
func (set *ChangeSet) FindPending(ctx context.Context, kind, key string) (id int64, err error) {
	err = set.tx.QueryRow(ctx, findPendingSQL, kind, key).Scan(&id)
	return id, err
}

// ClosePending ends the proposal or change request that FindPending has returned.
func (set *ChangeSet) ClosePending(ctx context.Context, kind, key string, id int64) error {
	if kind == applyplan.KindFlag {
		return set.Store.flags.Reject(ctx, key)
	}
	return set.Store.impacts.RejectRequest(ctx, id)
}

// ReadHistory implements promotion.Histories.
func (set *ChangeSet) ReadHistory(ctx context.Context, kind, key string) (h promotion.History, err error) {
	err = set.tx.QueryRow(ctx, `SELECT author, reason, at FROM definition_deletion WHERE object = $1`, kind+" "+key).
		Scan(&h.Deletion.Author, &h.Deletion.Reason, &h.Deletion.At)
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return h, err
	}
	switch kind {
	case applyplan.KindMetric:
		return set.readMetricHistory(ctx, key)
	case applyplan.KindExperiment:
		e, _ := set.before.FindExperiment(key)
		histories, err := readHistories(ctx, set.tx, []experiment.Experiment{e})
		for _, v := range histories[e.ID] {
			change := promotion.Change{Author: v.Author, Reason: v.Reason, At: v.UpdatedAt}
			h.Versions = append(h.Versions, promotion.Version[any]{Change: change, Number: v.Version, Definition: v.Experiment})
		}
		return h, err
	}
	versions, err := set.Store.TargetVersions(ctx, experiment.TargetKind(kind), key)
	for _, v := range versions {
		change := promotion.Change{Author: v.Author, Reason: v.Reason, At: v.At}
		h.Versions = append(h.Versions, promotion.Version[any]{Change: change, Number: v.Version, Definition: v.Definition})
	}
	if errors.Is(err, experiment.ErrNotFound) {
		return h, nil
	}
	return h, err
}

func (set *ChangeSet) readMetricHistory(ctx context.Context, key string) (h promotion.History, _ error) {
	rows, err := set.tx.Query(ctx, `SELECT definition, version, author, reason, at FROM shared_metric WHERE key = $1 ORDER BY version`, key)
	if err != nil {
		return h, err
	}
	defer rows.Close()
	for rows.Next() {
		var r *sharedRecord
		var v promotion.Version[any]
		if err := rows.Scan(&r, &v.Number, &v.Author, &v.Reason, &v.At); err != nil {
			return h, err
		}
		if r == nil {
			h.Deletion = v.Change
			continue
		}
		v.Definition = r.toSharedMetric(v.Number, v.At)
		h.Versions = append(h.Versions, v)
	}
	return h, rows.Err()
}

// receiptLifetime is far longer than any client repeats a request.
const receiptLifetime = 24 * time.Hour

// FindReceipt returns the result of the committed apply with the given ID, and false if there is none.
func (set *ChangeSet) FindReceipt(ctx context.Context, id uuid.UUID) (result wire.ApplyResult, found bool, err error) {
	err = set.tx.QueryRow(ctx, `SELECT result FROM apply_receipt WHERE id = $1`, [16]byte(id)).Scan(&result)
	if errors.Is(err, pgx.ErrNoRows) {
		return result, false, nil
	}
	return result, err == nil, err
}

const saveReceiptSQL = `
WITH expired AS (DELETE FROM apply_receipt WHERE at < $4)
INSERT INTO apply_receipt (id, result, at) VALUES ($1, $2, $3)`

// SaveReceipt stores the result for FindReceipt.
func (set *ChangeSet) SaveReceipt(ctx context.Context, id uuid.UUID, result wire.ApplyResult) error {
	text, err := json.Marshal(result)
	if err != nil {
		return err
	}
	now := set.Store.timestamp()
	_, err = set.tx.Exec(ctx, saveReceiptSQL, [16]byte(id), text, now, now.Add(-receiptLifetime))
	return err
}
