package pgstore

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// flagKillSwitchesSQL reads the periods in which the flags $1 were switched off, oldest first. A deletion creates no version, so its
// time comes from the impact in which the flag loses its value. The end is null while a period lasts, and also if an earlier release,
// which recorded no impacts, deleted the flag during the period.
const flagKillSwitchesSQL = `
SELECT key, at, until, author, reason, until IS NULL AND NOT EXISTS (SELECT FROM feature_flag f WHERE f.key = toggle.key) AS deleted
FROM (
	SELECT *, lead(at) OVER (PARTITION BY key ORDER BY version, is_deletion) AS until
	FROM (
		SELECT *, lag(is_off, 1, false) OVER (PARTITION BY key ORDER BY version, is_deletion) AS was_off
		FROM (
			SELECT key, version, false AS is_deletion, at, author, reason, definition @> '{"switched_off": true}' AS is_off
			FROM target_version
			WHERE kind = 'flag' AND key = ANY ($1::text[])
			UNION ALL
			SELECT key, version, true, at, author, reason, false
			FROM flag_impact
			WHERE flag = ANY ($1::text[]) AND kind = 'flag' AND key = flag AND impact #> '{moves,0,to}' IS NULL
		) change
	) v
	WHERE is_off <> was_off
) toggle
WHERE is_off
ORDER BY at, key`

// flagKillSwitchRow mirrors flagKillSwitchesSQL.
type flagKillSwitchRow struct {
	Key            string
	At             time.Time
	Until          *time.Time
	Author, Reason string
	Deleted        bool
}

// addFlagKillSwitches sets the FlagKillSwitches of all versions of an experiment, which are ordered oldest first.
func (s *Store) addFlagKillSwitches(ctx context.Context, versions []experiment.Version) error {
	var names []string
	for _, v := range versions {
		for _, t := range v.Treatments {
			for name := range t.Values {
				names = append(names, name)
			}
		}
	}
	if names == nil {
		return nil
	}
	slices.Sort(names)
	names = slices.Compact(names)
	var rows []flagKillSwitchRow
	err := s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		found, _ := c.Query(ctx, flagKillSwitchesSQL, names) // CollectRows returns the error.
		rows, err = pgx.CollectRows(found, pgx.RowToStructByPos[flagKillSwitchRow])
		return err
	})
	for _, r := range rows {
		r.addTo(versions)
	}
	return err
}

// addTo adds the parts of the period in which the experiment had started, was not archived, and set the flag's value.
func (r flagKillSwitchRow) addTo(versions []experiment.Version) {
	setsFlag := func(t experiment.Treatment) bool { return t.Values[r.Key] != experiment.Value{} }
	var open *experiment.KillSwitchPeriod
	for i := range versions {
		v := &versions[i]
		if r.Until != nil && !v.UpdatedAt.Before(*r.Until) {
			break
		}
		if i+1 < len(versions) && !versions[i+1].UpdatedAt.After(r.At) {
			continue
		}
		hasFlag := v.State != experiment.StateArchived && slices.ContainsFunc(v.Treatments, setsFlag)
		if r.Deleted && (!hasFlag || i == 0 && v.UpdatedAt.After(r.At)) { // From here on, the flag may have been deleted.
			r.Until = &v.UpdatedAt
			break
		}
		switch applies := hasFlag && v.Run != nil; {
		case applies && open == nil:
			from := slices.MaxFunc([]time.Time{r.At.UTC(), v.UpdatedAt}, time.Time.Compare)
			v.FlagKillSwitches = append(v.FlagKillSwitches, experiment.KillSwitchPeriod{Flag: r.Key, From: from, Author: r.Author, Reason: r.Reason})
			open = &v.FlagKillSwitches[len(v.FlagKillSwitches)-1]
		case !applies && open != nil:
			open.To, open = v.UpdatedAt, nil
		}
	}
	if open != nil && r.Until != nil {
		open.To = r.Until.UTC()
	}
}
