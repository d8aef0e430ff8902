package pgstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// targetRow mirrors the target_version table. A target is a domain, a layer or a segment.
type targetRow struct {
	Kind       experiment.TargetKind `db:"kind"`
	Key        string                `db:"key"`
	Version    int64                 `db:"version"`
	Definition json.RawMessage       `db:"definition"`
	At         time.Time             `db:"at"`
	Author     string                `db:"author"`
	Reason     string                `db:"reason"`
}

// listRecord is the stored form of a segment version, including the size of its ID list and the numbers of added and removed units.
type listRecord struct {
	segmentRecord
	listEdit

	Listed int64 `json:"listed"` // the number of units in the list
}

// listEdit describes how a version of a segment changed the ID list.
type listEdit struct {
	experiment.ListChange

	Enrolled enrolledIDs `json:"enrolled,omitzero"` // absent in the versions that earlier releases wrote
}

type layerRecord struct {
	UnitType string `json:"unit_type"`
	Domain   string `json:"domain,omitempty"`
}

func newTargetRow(kind experiment.TargetKind, key string, version int64, record any, at time.Time) targetRow {
	text, _ := json.Marshal(record) // Valid definitions always marshal.
	return targetRow{Kind: kind, Key: key, Version: version, Definition: text, At: at}
}

func domainVersion(d experiment.Domain) targetRow {
	return newTargetRow(experiment.TargetDomain, d.Key, d.Version, newDomainRecord(d), d.UpdatedAt)
}

func layerVersion(l experiment.Layer) targetRow {
	return newTargetRow(experiment.TargetLayer, l.Key, 1, layerRecord{l.UnitType, l.Domain}, l.CreatedAt)
}

func segmentVersion(g experiment.Segment) targetRow { return listVersion(g, listEdit{}) }

func listVersion(g experiment.Segment, edit listEdit) targetRow {
	record := listRecord{segmentRecord{Description: g.Description, Rule: g.Rule}, edit, g.Listed}
	return newTargetRow(experiment.TargetSegment, g.Key, g.Version, record, g.UpdatedAt)
}

const saveTargetVersionSQL = `
INSERT INTO target_version (kind, key, version, definition, at, author, reason)
VALUES (@kind, @key, @version, @definition, @at, @author, @reason)
ON CONFLICT DO NOTHING`

// saveTargetVersion stores next, the new version of a target. It also stores old if that version is missing, because
// earlier releases of xpd kept no versions. old has version 0 if the target is new.
func saveTargetVersion(ctx context.Context, tx pgx.Tx, note experiment.Note, old, next targetRow) error {
	next.Author, next.Reason = note.Author, note.Reason
	var b pgx.Batch
	for _, r := range []targetRow{old, next} {
		if r.Version > 0 {
			b.Queue(saveTargetVersionSQL, pgx.NamedArgs{
				"kind": r.Kind, "key": r.Key, "version": r.Version, "definition": []byte(r.Definition),
				"at": r.At, "author": r.Author, "reason": r.Reason,
			})
		}
	}
	return tx.SendBatch(ctx, &b).Close()
}

const targetVersionsSQL = `
SELECT kind, key, version, definition, at, author, reason
FROM target_version
WHERE kind = $1 AND key = $2
ORDER BY version`

// TargetVersions returns all versions of a domain, a layer or a segment, oldest first, or experiment.ErrNotFound.
func (s *Store) TargetVersions(ctx context.Context, kind experiment.TargetKind, key string) ([]experiment.TargetVersion, error) {
	var rows []targetRow
	err := s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		rows, err = readTarget(ctx, c, kind, key)
		return err
	})
	var versions []experiment.TargetVersion
	if err == nil {
		versions, err = decodeTargetVersions(rows)
	}
	if err != nil {
		return nil, fmt.Errorf("read the versions of %s %q: %w", kind, key, err)
	}
	return versions, nil
}

// readTarget returns the stored versions of a target, ending with its current state.
func readTarget(ctx context.Context, q tables.Querier, kind experiment.TargetKind, key string) ([]targetRow, error) {
	current, err := currentTarget(ctx, q, kind, key)
	if err != nil && !errors.Is(err, experiment.ErrNotFound) { // A deleted target keeps its history.
		return nil, err
	}
	found, err := q.Query(ctx, targetVersionsSQL, kind, key)
	if err != nil {
		return nil, err
	}
	rows, err := pgx.CollectRows(found, pgx.RowToStructByName[targetRow])
	if err == nil && len(rows) == 0 && current.Key == "" {
		return nil, experiment.ErrNotFound
	}
	if err == nil && (len(rows) == 0 || rows[len(rows)-1].Version < current.Version) {
		rows = append(rows, current)
	}
	return rows, err
}

// currentTarget returns the current state of a domain, a layer or a segment as a version row, or experiment.ErrNotFound.
func currentTarget(ctx context.Context, q tables.Querier, kind experiment.TargetKind, key string) (targetRow, error) {
	switch kind {
	case experiment.TargetDomain:
		domains, err := readDomains(ctx, q)
		d, ok := findDomain(domains, key)
		if err == nil && !ok {
			err = experiment.ErrNotFound
		}
		return domainVersion(d), err
	case experiment.TargetLayer:
		l, err := readLayer(ctx, q, key)
		return layerVersion(l), err
	case experiment.TargetSegment:
		g, err := readSegment(ctx, q, key)
		return segmentVersion(g), err
	case experiment.TargetFlag: // readTarget does not need the current state, because every version of a flag is stored.
	}
	return targetRow{}, experiment.ErrNotFound
}

// decodeTargetVersions decodes the rows of one target and computes the changes of each version.
func decodeTargetVersions(rows []targetRow) ([]experiment.TargetVersion, error) {
	out := make([]experiment.TargetVersion, len(rows))
	for i, r := range rows {
		v := experiment.TargetVersion{Kind: r.Kind, Key: r.Key, Version: r.Version, At: r.At.UTC(), Author: r.Author, Reason: r.Reason}
		var list listEdit
		var err error
		if v.Definition, list, err = r.decode(); err != nil {
			return nil, fmt.Errorf("decode version %d: %w", r.Version, err)
		}
		if i > 0 {
			switch next := v.Definition.(type) {
			case experiment.Domain:
				old, _ := out[i-1].Definition.(experiment.Domain)
				v.Changes = experiment.DomainChanges(old, next)
			case experiment.Segment:
				old, _ := out[i-1].Definition.(experiment.Segment)
				v.Changes = list.Enrolled.classify(experiment.SegmentChanges(old, next, list.ListChange))
			case experiment.FeatureFlag:
				old, _ := out[i-1].Definition.(experiment.FeatureFlag)
				v.Changes = experiment.FlagChanges(old, next)
			}
		}
		out[i] = v
	}
	return out, nil
}

// decode returns the domain, layer or segment of r and, for a segment, the change of its ID list.
func (r targetRow) decode() (definition any, list listEdit, err error) {
	switch r.Kind {
	case experiment.TargetDomain:
		var d domainRecord
		err = json.Unmarshal(r.Definition, &d)
		return domainRow{Key: r.Key, Definition: d}.toDomain(), list, err
	case experiment.TargetLayer:
		var l layerRecord
		err = json.Unmarshal(r.Definition, &l)
		return experiment.Layer{Key: r.Key, UnitType: l.UnitType, Domain: l.Domain}, list, err
	case experiment.TargetSegment:
		var g listRecord
		err = json.Unmarshal(r.Definition, &g)
		return experiment.Segment{Key: r.Key, Description: g.Description, Rule: g.Rule, Listed: g.Listed}, g.listEdit, err
	case experiment.TargetFlag:
		f := experiment.FeatureFlag{Version: r.Version}
		err = json.Unmarshal(r.Definition, &f)
		return f, list, err
	}
	return nil, list, fmt.Errorf("unknown kind %q: expected a domain, a layer, a segment or a flag", r.Kind)
}
