package pgstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/impactstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/numbering"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// ListUnits replaces the ID list of a segment with units. It is ReviseList without the version check.
func (s *Store) ListUnits(ctx context.Context, key string, units []experiment.UnitKey) (experiment.Segment, error) {
	g, _, err := s.ReviseList(ctx, key, units, 0)
	return g, err
}

// errListReplaced means that a segment's list changed after it was compared.
var errListReplaced = errors.New("another request changed the segment's ID list concurrently")

// ReviseList replaces the ID list of a segment with units, ignoring duplicates. version must be the segment's current
// version, or 0 to skip that check. An unchanged list creates no new version. It returns experiment.ErrNotFound or
// experiment.ErrConflict.
//
// The new list is compared and written without locking the definitions. One short change then swaps the lists.
// The results are the stored segment and its differences from the previous version.
func (s *Store) ReviseList(
	ctx context.Context, key string, units []experiment.UnitKey, version int64,
) (stored experiment.Segment, changes []experiment.Change, err error) {
	units = slices.Clone(units)
	slices.SortFunc(units, func(a, b experiment.UnitKey) int { return bytes.Compare(a[:], b[:]) })
	units = slices.Compact(units)
	for {
		old, list, err := s.compareList(ctx, key, units)
		switch {
		case err != nil:
			return old, nil, fmt.Errorf("cannot replace the ID list of segment %q: %w", key, err)
		case list == experiment.ListChange{}: // An earlier attempt of this call may have stored it.
			return old, nil, nil
		case version != 0 && old.Version != version:
			return old, nil, fmt.Errorf("cannot replace the ID list of segment %q: %w", key, experiment.ErrConflict)
		}
		enrolled, err := s.countEnrolledIDs(ctx, old, units)
		if err != nil {
			return old, nil, fmt.Errorf("cannot replace the ID list of segment %q: count the enrolled IDs: %w", key, err)
		}
		changes = enrolled.classify(experiment.SegmentChanges(old, old, list))
		if experiment.NoteOf(ctx).DryRun {
			old.Listed, old.Version, old.UpdatedAt = int64(len(units)), numbering.Next(old.Version, s.rewindMark()), s.timestamp()
			return old, changes, s.previewList(ctx, key, list)
		}
		stored, err = s.replaceList(ctx, old, units, listEdit{list, enrolled})
		if errors.Is(err, errListReplaced) {
			continue
		}
		if err != nil {
			return stored, nil, fmt.Errorf("cannot replace the ID list of segment %q: %w", key, err)
		}
		return stored, changes, nil
	}
}

const countAlreadyListedSQL = `
SELECT count(*)
FROM unnest($2::uuid[]) AS given (unit_key)
JOIN segment_unit u ON u.list = $1 AND u.unit_key = given.unit_key`

// compareList returns a segment, and how units differ from its list.
func (s *Store) compareList(ctx context.Context, key string, units []experiment.UnitKey) (g experiment.Segment, d experiment.ListChange, err error) {
	err = s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		if g, err = readSegment(ctx, c, key); err != nil {
			return err
		}
		alreadyListed := int64(0)
		if g.List != 0 && len(units) > 0 {
			keys := make([][16]byte, len(units))
			for i, u := range units {
				keys[i] = u
			}
			if err := c.QueryRow(ctx, countAlreadyListedSQL, g.List, keys).Scan(&alreadyListed); err != nil {
				return err
			}
		}
		d = experiment.ListChange{Added: int64(len(units)) - alreadyListed, Removed: max(0, g.Listed-alreadyListed)}
		return nil
	})
	return g, d, err
}

const useListSQL = `
UPDATE segment SET list = @list, listed = @listed, version = @version, updated_at = @at
WHERE key = @key`

// replaceList writes the new list, swaps it in and deletes the old list. d holds the numbers of added and removed units, for
// the version history. replaceList returns errListReplaced if the segment has changed since old was read.
func (s *Store) replaceList(
	ctx context.Context, old experiment.Segment, units []experiment.UnitKey, d listEdit,
) (stored experiment.Segment, err error) {
	list, err := s.writeList(ctx, units)
	if err != nil {
		return old, err
	}
	note := experiment.NoteOf(ctx)
	request := impactstore.Request{Kind: impact.KindSegment, Key: old.Key, List: &d.ListChange, Units: units}
	err = s.changeOrRequest(ctx, request, func(ctx context.Context, tx pgx.Tx, _ *tables.Gate) (done bool, err error) {
		g, err := readSegment(ctx, tx, old.Key)
		switch {
		case err != nil:
			return false, err
		case g.List == list && list != 0: // An earlier attempt committed.
			stored = g
			return true, nil
		case g.List != old.List || g.Version != old.Version:
			return false, errListReplaced
		}
		args := pgx.NamedArgs{"key": g.Key, "list": list, "listed": len(units), "version": tables.NextVersion(ctx, g.Version), "at": s.timestamp()}
		if _, err := tx.Exec(ctx, useListSQL, args); err != nil {
			return false, err
		}
		if stored, err = readSegment(ctx, tx, g.Key); err != nil {
			return false, err
		}
		return false, saveTargetVersion(ctx, tx, note, segmentVersion(g), listVersion(stored, d))
	})
	unused := old.List
	if errors.Is(err, errListReplaced) || errors.As(err, new(*experiment.LeasedError)) || errors.As(err, new(*experiment.AgreementError)) {
		unused = list
	} else if err != nil {
		return stored, err // The new list may be in use, so drop neither.
	}
	s.discardList(ctx, old.Key, unused)
	return stored, err
}

// previewList computes the impact of a new ID list, in a dry run. A list that does not exist stands in for the new list.
func (s *Store) previewList(ctx context.Context, key string, list experiment.ListChange) error {
	request := impactstore.Request{Kind: impact.KindSegment, Key: key, List: &list}
	return s.changeOrRequest(ctx, request, func(ctx context.Context, tx pgx.Tx, _ *tables.Gate) (done bool, err error) {
		_, err = tx.Exec(ctx, `UPDATE segment SET list = -1 WHERE key = $1`, key)
		return false, err
	})
}

// writeList stores units as a list that no segment uses yet. It returns the list's ID, or 0 for an empty list.
func (s *Store) writeList(ctx context.Context, units []experiment.UnitKey) (list int32, err error) {
	if len(units) == 0 {
		return 0, nil
	}
	err = pgtx.Write(ctx, s.db, func(ctx context.Context, tx pgx.Tx) error {
		if err := tx.QueryRow(ctx, `SELECT nextval('segment_list')::int4`).Scan(&list); err != nil {
			return err
		}
		_, err := tx.CopyFrom(ctx, pgx.Identifier{"segment_unit"}, []string{"unit_key", "list"},
			pgx.CopyFromSlice(len(units), func(i int) ([]any, error) { return []any{[16]byte(units[i]), list}, nil }))
		return err
	})
	return list, err
}

func (s *Store) dropList(ctx context.Context, list int32) error {
	if list == 0 {
		return nil
	}
	return s.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		_, err := c.Exec(ctx, `DELETE FROM segment_unit WHERE list = $1`, list)
		return err
	})
}

// discardList deletes a list that the segment no longer uses. A failure only wastes disk space, so it is logged.
func (s *Store) discardList(ctx context.Context, segment string, list int32) {
	if err := s.dropList(ctx, list); err != nil {
		s.log.WarnContext(ctx, "cannot delete an unused ID list of a segment; its rows remain in the table segment_unit", "segment", segment, "error", err)
	}
}
