package pgstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

const targetVersionsForSQL = `
SELECT kind, key, version, definition, at, author, reason
FROM target_version
WHERE kind = 'domain' AND key = ANY ($1::text[]) OR kind = 'segment' AND key = ANY ($2::text[])
ORDER BY kind, key, version`

// TargetEdits returns the versions of domains, segments and flags that bias the current run of e, oldest first. These are edits
// that were made during the run, after its first unit had enrolled. Each version lists only the changes that cause a bias.
// An edit of an ID list counts only if it added or removed a unit that was enrolled in the run. The result also has the
// biasing changes that were lost with a primary, including those of e itself, which have the kind "experiment".
func (s *Store) TargetEdits(ctx context.Context, e experiment.Experiment) ([]experiment.TargetVersion, error) {
	var rows []targetRow
	err := s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		rows, err = s.readTargetVersionsFor(ctx, c, e)
		return err
	})
	var out []experiment.TargetVersion
	for len(rows) > 0 && err == nil {
		n := slices.IndexFunc(rows, func(r targetRow) bool { return r.Kind != rows[0].Kind || r.Key != rows[0].Key })
		if n < 0 {
			n = len(rows)
		}
		var edits []experiment.TargetVersion
		edits, err = selectBiasingEdits(e, rows[:n])
		out, rows = append(out, edits...), rows[n:]
	}
	if err == nil {
		out, err = s.addExclusionEdits(ctx, e, out)
	}
	if err == nil {
		out, err = s.addLostEdits(ctx, e, out)
	}
	slices.SortStableFunc(out, func(a, b experiment.TargetVersion) int { return a.At.Compare(b.At) })
	for len(out) > 0 && err == nil {
		var enrolled bool
		if enrolled, err = s.hadUnits(ctx, *e.Run, out[0].At); enrolled {
			break
		}
		out = out[1:]
	}
	if err != nil {
		return nil, fmt.Errorf("read the edits of the domains and segments that experiment %q depends on: %w", e.Key, err)
	}
	return out, nil
}

// selectBiasingEdits returns those versions of one domain or segment that bias the current run of e.
func selectBiasingEdits(e experiment.Experiment, rows []targetRow) (edits []experiment.TargetVersion, err error) {
	versions, err := decodeTargetVersions(rows)
	for i, v := range versions {
		v.Changes = experiment.Biased(v.Changes)
		_, list, _ := rows[i].decode() // decodeTargetVersions has checked the row.
		duringRun := e.Run != nil && v.At.After(e.Run.StartedAt) && (e.Run.StoppedAt.IsZero() || v.At.Before(e.Run.StoppedAt))
		if len(v.Changes) > 0 && duringRun && list.Enrolled.touches(e.Key) {
			edits = append(edits, v)
		}
	}
	return edits, err
}

// readTargets returns all layers, domains and segments, from which Definitions.Asked finds an experiment's dependencies.
func (s *Store) readTargets(ctx context.Context, c *pgx.Conn) (d experiment.Definitions, err error) {
	d.Compile = s.compiler.rule
	if d.Layers, err = readLayers(ctx, c); err != nil {
		return d, err
	}
	if d.Domains, err = readDomains(ctx, c); err != nil {
		return d, err
	}
	d.Segments, err = readSegments(ctx, c)
	return d, err
}

// readTargetVersionsFor returns all versions of the domains and segments on which the enrollment of e depends.
func (s *Store) readTargetVersionsFor(ctx context.Context, c *pgx.Conn, e experiment.Experiment) ([]targetRow, error) {
	d, err := s.readTargets(ctx, c)
	if err != nil {
		return nil, err
	}
	dependencies := d.Asked(e) // the keys of the domains and segments that enrollment evaluates
	found, err := c.Query(ctx, targetVersionsForSQL, dependencies.Domains, dependencies.Segments)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(found, pgx.RowToStructByName[targetRow])
}

// hadUnits reports whether a run had enrolled any unit by the given time. Earlier edits cannot bias the run. If the
// query times out, hadUnits assumes true.
func (s *Store) hadUnits(ctx context.Context, run experiment.Run, at time.Time) (had bool, err error) {
	err = pgtx.Read(ctx, s.db, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, limitCountSQL); err != nil {
			return err
		}
		return tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM assignment WHERE run_id = $1 AND assigned_at < $2)`, run.ID, at).Scan(&had)
	})
	if tables.HasCode(err, pgerrcode.QueryCanceled) {
		return true, nil
	}
	return had, err
}
