package pgstore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/impactstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// segmentRecord is the stored JSON form of a segment, without the fields that have their own columns.
type segmentRecord struct {
	Description string `json:"description,omitempty"`
	Rule        string `json:"rule,omitempty"`
}

// segmentRow mirrors the segment table.
type segmentRow struct {
	ID         int32         `db:"id"`
	Key        string        `db:"key"`
	Definition segmentRecord `db:"definition"`
	Version    int64         `db:"version"`
	List       int32         `db:"list"`   // identifies the segment's ID list in the table segment_unit, or is 0 without a list
	Listed     int64         `db:"listed"` // the number of units in the list
	CreatedAt  time.Time     `db:"created_at"`
	UpdatedAt  time.Time     `db:"updated_at"`
}

const segmentsSQL = `
SELECT id, key, definition, version, list, listed, created_at, updated_at
FROM segment
WHERE $1 = '' OR key = $1
ORDER BY key`

func readSegments(ctx context.Context, q tables.Querier) ([]experiment.Segment, error) {
	return querySegments(ctx, q, "")
}

func querySegments(ctx context.Context, q tables.Querier, key string) ([]experiment.Segment, error) {
	rows, err := q.Query(ctx, segmentsSQL, key)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(r pgx.CollectableRow) (experiment.Segment, error) {
		row, err := pgx.RowToStructByName[segmentRow](r)
		return experiment.Segment{
			ID: row.ID, Key: row.Key, Description: row.Definition.Description, Rule: row.Definition.Rule,
			List: row.List, Listed: row.Listed,
			Version: row.Version, CreatedAt: row.CreatedAt.UTC(), UpdatedAt: row.UpdatedAt.UTC(),
		}, err
	})
}

func readSegment(ctx context.Context, q tables.Querier, key string) (experiment.Segment, error) {
	found, err := querySegments(ctx, q, key)
	if err == nil && (key == "" || len(found) == 0) {
		err = experiment.ErrNotFound
	}
	if err != nil {
		return experiment.Segment{}, err
	}
	return found[0], nil
}

// Segments returns all segments, sorted by key.
func (s *Store) Segments(ctx context.Context) ([]experiment.Segment, error) {
	var segments []experiment.Segment
	err := s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		segments, err = readSegments(ctx, c)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list segments: %w", err)
	}
	return segments, nil
}

const putSegmentSQL = `
INSERT INTO segment (key, definition, version, list, listed, created_at, updated_at)
VALUES (@key, @definition, @version, 0, 0, @at, @at)
ON CONFLICT (key) DO UPDATE SET definition = excluded.definition, version = excluded.version, updated_at = excluded.updated_at`

// writeSegment stores the version after current, which is 0 for a new segment, and returns the stored segment.
func (s *Store) writeSegment(ctx context.Context, tx pgx.Tx, key string, definition []byte, current int64) (experiment.Segment, error) {
	version, err := tables.NextTargetVersion(ctx, tx, experiment.TargetSegment, key, current)
	if err != nil {
		return experiment.Segment{}, err
	}
	if _, err := tx.Exec(ctx, putSegmentSQL, pgx.NamedArgs{"key": key, "definition": definition, "version": version, "at": s.timestamp()}); err != nil {
		return experiment.Segment{}, err
	}
	return readSegment(ctx, tx, key)
}

// PutSegment creates or updates a segment, and leaves its list unchanged. version must be the current version, or 0 to
// skip that check. It returns an *experiment.InvalidError, experiment.ErrConflict, or an *experiment.AgreementError if the
// change waits for approval.
func (s *Store) PutSegment(ctx context.Context, g experiment.Segment, version int64) (experiment.Segment, error) {
	if err := g.Validate(); err != nil {
		return experiment.Segment{}, err
	}
	storedRule := func() (rule string, err error) {
		err = s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
			old, err := readSegment(ctx, c, g.Key)
			rule = old.Rule
			return err
		})
		return rule, err
	}
	if err := s.compiler.check("rule", g.Rule, storedRule); err != nil {
		return experiment.Segment{}, err
	}
	definition, err := json.Marshal(segmentRecord{Description: g.Description, Rule: g.Rule})
	if err != nil {
		return experiment.Segment{}, fmt.Errorf("encode segment: %w", err)
	}
	note := experiment.NoteOf(ctx)
	var stored experiment.Segment
	err = s.changeOrRequest(ctx, impactstore.Request{Kind: impact.KindSegment, Key: g.Key, Segment: &g}, func(ctx context.Context, tx pgx.Tx, _ *tables.Gate) (done bool, err error) {
		old, err := querySegments(ctx, tx, g.Key)
		switch {
		case err != nil:
			return false, err
		case len(old) == 1 && old[0].Rule == g.Rule && old[0].Description == g.Description:
			stored = old[0] // An earlier attempt of this call may have stored it.
			return true, nil
		case version != 0 && (len(old) == 0 || old[0].Version != version):
			return false, experiment.ErrConflict
		}
		var before targetRow
		if len(old) == 1 {
			before = segmentVersion(old[0])
		}
		if stored, err = s.writeSegment(ctx, tx, g.Key, definition, before.Version); err != nil {
			return false, err
		}
		return false, saveTargetVersion(ctx, tx, note, before, segmentVersion(stored))
	})
	if err != nil {
		return experiment.Segment{}, fmt.Errorf("save segment %q: %w", g.Key, err)
	}
	return stored, nil
}

// DeleteSegment removes a segment that no rule uses, with its ID list. The history stays, because reports of archived experiments
// list the edits of their segments. It returns an *experiment.InvalidError, experiment.ErrConflict or experiment.ErrNotFound.
func (s *Store) DeleteSegment(ctx context.Context, key string) error {
	var deleted experiment.Segment
	err := s.change(ctx, func(ctx context.Context, tx pgx.Tx) (done bool, err error) {
		g, err := readSegment(ctx, tx, key)
		if errors.Is(err, experiment.ErrNotFound) && deleted.Key != "" { // An earlier attempt has committed.
			return true, nil
		}
		if err := cmp.Or(err, experiment.NoteOf(ctx).CheckVersion(g.Version)); err != nil {
			return false, err
		}
		if err := s.impacts.CheckSegmentUnused(ctx, tx, key); err != nil {
			return false, err
		}
		deleted = g
		if _, err := tx.Exec(ctx, `DELETE FROM segment WHERE key = $1`, key); err != nil {
			return false, err
		}
		return false, tables.RecordDeletion(ctx, tx, impact.KindSegment, key, s.timestamp())
	})
	if err != nil {
		return fmt.Errorf("delete segment %q: %w", key, err)
	}
	if note := experiment.NoteOf(ctx); !note.DryRun {
		s.log.InfoContext(ctx, "deleted a segment", "segment", key, "by", note.Author, "reason", note.Reason)
		s.discardList(ctx, key, deleted.List)
	}
	return nil
}
