// Package impactstore stores what follows from the impact of changes on feature flags: each flag's history of served values, and the
// change requests that wait for approval.
package impactstore

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/flagoutbox"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

const (
	maxListed        = 500 // limits the entries of a history that are returned
	maxNotifiedFlags = 5   // limits the notifications of one change
)

// Store reads impacts and decides change requests. Its functions come from pgstore.Store.
type Store struct {
	DB  pgtx.DB
	Now func() time.Time

	// Change runs a transaction that holds the definitions lock.
	Change func(ctx context.Context, fn tables.ChangeFunc) error
	// ReadDefinitions returns all definitions, with their Compile function.
	ReadDefinitions func(ctx context.Context, tx pgx.Tx) (experiment.Definitions, error)
	// Apply makes the change r to the given version of its subject.
	Apply func(ctx context.Context, r Request, version int64) error
}

const recordSQL = `
INSERT INTO flag_impact (flag, version, kind, key, impact, biases, author, reason, at)
SELECT i ->> 'flag', (SELECT max(version) FROM target_version WHERE kind = $2 AND key = $3), $2, $3,
	i, ARRAY(SELECT jsonb_array_elements_text(i -> 'biases')), $4, $5, $6
FROM jsonb_array_elements($1) AS i`

// Record adds the applied change c to the history of the given flags, and notifies the receivers about flags that have no new version
// to notify them. It also closes the pending change requests that c has outdated.
func Record(ctx context.Context, tx pgx.Tx, c impact.Change, flags []experiment.FlagImpact, note experiment.Note) error {
	if c.Tester == nil {
		if err := closeRequests(ctx, tx, closing{statusOutdated, note, c.Now}, `kind = $5 AND key = $6`, c.Kind, c.Key); err != nil {
			return err
		}
	}
	if len(flags) == 0 {
		return nil
	}
	if _, err := tx.Exec(ctx, recordSQL, flags, c.Kind, c.Key, note.Author, note.Reason, c.Now); err != nil || c.Tester != nil {
		return err
	}
	var unversioned []experiment.FlagImpact
	for _, f := range flags {
		old, _ := c.Before.FindFlag(f.Flag)
		if next, _ := c.After.FindFlag(f.Flag); old.Version == next.Version {
			unversioned = append(unversioned, f)
		}
	}
	return notify(ctx, tx, unversioned, flagoutbox.KindChanged, c.Now, fmt.Sprintf("was changed through the %s %s%s", c.Kind, c.Key, describeNote(note)))
}

// notify queues a notification for each of the first flags. event completes "flag KEY".
func notify(ctx context.Context, tx pgx.Tx, flags []experiment.FlagImpact, kind flagoutbox.Kind, at time.Time, event string) error {
	for i, f := range flags[:min(len(flags), maxNotifiedFlags)] {
		summary := fmt.Sprintf("flag %s %s: %.500s", f.Flag, event, f.Moves[0].Describe())
		if more := len(f.Moves) - 1 + f.Omitted; more > 0 {
			summary += fmt.Sprintf("; other groups of units that change: %d", more)
		}
		if more := len(flags) - maxNotifiedFlags; more > 0 && i == maxNotifiedFlags-1 {
			summary += fmt.Sprintf("; other flags that change: %d", more)
		}
		entry := flagoutbox.Entry{Flag: f.Flag, Kind: kind, Summary: strings.ReplaceAll(summary, "\x00", ""), At: at}
		if err := flagoutbox.Add(ctx, tx, entry); err != nil {
			return err
		}
	}
	return nil
}

func describeNote(note experiment.Note) (text string) {
	if note.Author != "" {
		text = " by " + note.Author
	}
	if note.Reason != "" {
		text += " (" + note.Reason + ")"
	}
	return text
}

// ListImpacts returns the latest changes of the values that a flag serves, newest first. The flag need not exist.
func (s *Store) ListImpacts(ctx context.Context, flag string) (records []experiment.ImpactRecord, err error) {
	err = pgtx.Read(ctx, s.DB, func(ctx context.Context, tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `SELECT impact, at, author, reason, kind, key FROM flag_impact WHERE flag = $1 ORDER BY id DESC LIMIT $2`, flag, maxListed)
		if err != nil {
			return err
		}
		records, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (r experiment.ImpactRecord, err error) {
			err = row.Scan(&r.FlagImpact, &r.At, &r.Author, &r.Reason, &r.Kind, &r.Key)
			r.At = r.At.UTC()
			return r, err
		})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the history of the values of the flag %q: %w", flag, err)
	}
	return records, nil
}

// readProposals returns the definitions that the pending proposals of flags would store, sorted by key.
func readProposals(ctx context.Context, q tables.Querier) ([]experiment.FlagDefinition, error) {
	rows, err := q.Query(ctx, `SELECT definition FROM feature_flag_proposal WHERE NOT approved ORDER BY key`)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[experiment.FlagDefinition])
}

// Usage returns the definitions that depend on each segment and each domain.
func (s *Store) Usage(ctx context.Context) (usage experiment.TargetUsage, err error) {
	err = pgtx.ReadSnapshot(ctx, s.DB, func(ctx context.Context, tx pgx.Tx) (err error) {
		usage, err = s.readUsage(ctx, tx)
		return err
	})
	if err != nil {
		return usage, fmt.Errorf("find the users of segments and domains: %w", err)
	}
	return usage, nil
}

func (s *Store) readUsage(ctx context.Context, tx pgx.Tx) (experiment.TargetUsage, error) {
	d, err := s.ReadDefinitions(ctx, tx)
	if err != nil {
		return experiment.TargetUsage{}, err
	}
	proposals, err := readProposals(ctx, tx)
	return impact.FindUsage(d, proposals), err
}

// CheckSegmentUnused returns an *experiment.InvalidError if a definition or a pending proposal depends on the segment.
func (s *Store) CheckSegmentUnused(ctx context.Context, tx pgx.Tx, key string) error {
	usage, err := s.readUsage(ctx, tx)
	if users := impact.DescribeUsage(usage.Segments[key]); err == nil && users != "" {
		return &experiment.InvalidError{Field: "key", Reason: fmt.Sprintf("the segment %s is used by %s: remove the segment from these rules first", key, users)}
	}
	return err
}
