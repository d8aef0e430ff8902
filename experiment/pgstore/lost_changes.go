package pgstore

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/lostwrites/late"
)

// A recovery of lost writes repeats no change of a definition. This file finds the experiments whose audience such a change has altered.

// readVersionsSince returns the stored version of a domain, a segment or a flag that applied at the time of a lost change, and all later versions.
func (w lateWriter) readVersionsSince(ctx context.Context, change late.Change) (versions []targetRow, err error) {
	err = w.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		versions, err = readTarget(ctx, c, change.Kind, change.Key)
		return err
	})
	if errors.Is(err, experiment.ErrNotFound) { // The lost history has created the object, or the object is the implicit root domain.
		return []targetRow{{Kind: change.Kind, Key: change.Key, Definition: []byte(`{}`)}}, nil
	}
	for len(versions) > 1 && versions[1].At.Before(change.At) {
		versions = versions[1:]
	}
	return versions, err
}

func decodeLostTarget(change late.Change) (definition any, list listEdit, err error) {
	return targetRow{Kind: change.Kind, Key: change.Key, Definition: change.Definition}.decode()
}

func (w lateWriter) ListAffectedExperiments(ctx context.Context, change late.Change) (keys []string, err error) {
	if change.Kind != experiment.TargetDomain && change.Kind != experiment.TargetSegment {
		return nil, nil
	}
	versions, err := w.readVersionsSince(ctx, change)
	if err != nil {
		return nil, err
	}
	if isKnown, err := hasSameAudience(versions, change); isKnown || err != nil {
		return nil, err
	}
	var targets experiment.Definitions
	err = w.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		targets, err = w.readTargets(ctx, c)
		return err
	})
	if err != nil {
		return nil, err
	}
	experiments, err := w.Experiments(ctx)
	for _, e := range experiments {
		asked := targets.Asked(e)
		if change.Kind == experiment.TargetDomain && slices.Contains(asked.Domains, change.Key) ||
			change.Kind == experiment.TargetSegment && slices.Contains(asked.Segments, change.Key) {
			keys = append(keys, e.Key)
		}
	}
	return keys, err
}

// hasSameAudience reports whether one of the versions admits the same units as the lost version. A version does not record the members
// of its ID list, so no version matches an edit of a list.
func hasSameAudience(versions []targetRow, change late.Change) (bool, error) {
	lost, list, err := decodeLostTarget(change)
	if err != nil || list.Added+list.Removed > 0 {
		return false, err
	}
	for _, v := range versions {
		if stored, _, err := v.decode(); err != nil || admitsSameUnits(stored, lost) {
			return err == nil, err
		}
	}
	return false, nil
}

// admitsSameUnits compares two versions of a domain or a segment.
func admitsSameUnits(a, b any) bool {
	if d, ok := a.(experiment.Domain); ok {
		other, _ := b.(experiment.Domain)
		return d.Parent == other.Parent && d.Holdout == other.Holdout && slices.Equal(d.Slots, other.Slots)
	}
	g, _ := a.(experiment.Segment)
	other, _ := b.(experiment.Segment)
	return g.Rule == other.Rule && g.Listed == other.Listed
}
