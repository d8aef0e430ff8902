package writerecovery

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype/zeronull"

	"github.com/xpd-platform/xpd/internal/lostwrites/late"
	"github.com/xpd-platform/xpd/internal/lostwrites/wire"
)

// A lost change of a definition is not repeated, but has consequences for the rows that followed it.

const (
	lostVersionsSQL = `
SELECT data ->> 'object', data ->> 'key', (data ->> 'version')::int8, at, coalesce(data ->> 'author', ''), coalesce(data ->> 'state', ''),
	coalesce(data ->> 'layer', ''), data -> 'definition', data -> 'biased_experiments', (data ->> 'run_started_at')::timestamptz,
	(SELECT max(at) FROM lost_write WHERE recovery = $1 AND kind = 'event'), no
FROM lost_write l WHERE ` + inBatchSQL + ` AND outcome = '` + wire.Definition + `' AND data ? 'definition' ORDER BY no`

	// markAffectedSQL takes an object $4 with the affected experiments by the number of the row.
	markAffectedSQL = `
UPDATE lost_write l SET data = data || jsonb_build_object('affected_experiments', $4::jsonb -> no::text) WHERE ` + inBatchSQL + ` AND $4::jsonb ? no::text`

	// followsLostTargetingSQL is true for a row of the experiment x whose assignment a is not stored yet, and was made after a lost change of
	// a segment or a domain. Such a change gives the experiment no new version. The changes are a recovery's first rows. Imports ignore targeting.
	followsLostTargetingSQL = `(a.assigned_at <= l.at) IS NOT TRUE AND l.data ->> 'treatment' IS NOT NULL AND (l.data ->> 'is_imported')::bool IS NOT TRUE
	AND l.at >= (
		SELECT min(c.at) FROM lost_write c
		WHERE c.recovery = $1 AND c.no < (SELECT sum(rows)::int8 FROM recovery_count WHERE recovery = $1 AND kind = 'change')
			AND c.data -> 'affected_experiments' ? x.key)`
)

// lostVersion is a lost change with the number of its row.
type lostVersion struct {
	late.Change

	no int64
}

func (b batch) readLostVersions(ctx context.Context) (versions []lostVersion, err error) {
	err = b.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		rows, _ := c.Query(ctx, lostVersionsSQL, b.args()...) // CollectRows returns the error.
		versions, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (v lostVersion, err error) {
			err = row.Scan(&v.Kind, &v.Key, &v.Version, &v.At, &v.Author, &v.State, &v.Layer, &v.Definition, &v.Biased,
				(*zeronull.Timestamptz)(&v.RunStartedAt), (*zeronull.Timestamptz)(&v.LastEventAt), &v.no)
			return v, err
		})
		return err
	})
	return versions, err
}

// recordEffectsOfChanges marks the runs that the lost changes have biased, and lists in each change the experiments whose audience it has changed.
func (b batch) recordEffectsOfChanges(ctx context.Context) error {
	versions, err := b.readLostVersions(ctx)
	if err != nil {
		return err
	}
	affected := map[int64][]string{}
	for _, v := range versions {
		if err := b.writer.RecordBias(ctx, v.Change); err != nil {
			return err
		}
		if keys, err := b.writer.ListAffectedExperiments(ctx, v.Change); err != nil {
			return err
		} else if len(keys) > 0 {
			affected[v.no] = keys
		}
	}
	if len(affected) == 0 {
		return nil
	}
	return b.write(ctx, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, markAffectedSQL, append(b.args(), affected)...)
		return err
	})
}
