// Package flagstore stores feature flags, their proposed changes and the time of their last evaluation. It does not evaluate flags.
// Every change is idempotent, because both the connection pool and clients retry after a failover.
package flagstore

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/flagusage"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// Store stores feature flags. Its functions come from pgstore.Store.
type Store struct {
	DB     pgtx.DB
	Now    func() time.Time
	Logger *slog.Logger
	Usage  flagusage.Tracker // the evaluations that RecordUsage has not stored yet

	// Change runs a transaction that changes the definitions.
	Change func(ctx context.Context, ch tables.Change) error
	// ReadDefinitions returns all definitions, with their Compile function.
	ReadDefinitions func(ctx context.Context, tx pgx.Tx) (experiment.Definitions, error)
	// CheckRule returns an *experiment.InvalidError for field if a targeting rule does not compile, or if the rule exceeds the
	// limits and differs from the result of readStored.
	CheckRule func(field, text string, readStored func() (string, error)) error
	// CheckNodes returns an *experiment.InvalidError while any node runs a version without feature flags.
	CheckNodes func(ctx context.Context, q tables.Querier) error
	// CheckPositions returns an *experiment.InvalidError if next adds the position of an experiment that some node cannot evaluate.
	CheckPositions func(ctx context.Context, q tables.Querier, old, next experiment.FlagDefinition) error
	// NewReleaseGate returns the gate that turns the release of a kill switch into a change request. After the transaction, pending
	// returns the error that says so, or nil.
	NewReleaseGate func(ctx context.Context, key string) (gate *tables.Gate, pending func() error)
}

// ReadAll returns all flags, sorted by key.
func ReadAll(ctx context.Context, q tables.Querier) ([]experiment.FeatureFlag, error) {
	rows, err := q.Query(ctx, `SELECT definition, switched_off, version, definition -> 'approved_safe_values' FROM feature_flag ORDER BY key`)
	if err != nil {
		return nil, err
	}
	cache, _ := ctx.Value(decodedKey{}).(decodeCache)
	return pgx.CollectRows(rows, func(r pgx.CollectableRow) (f experiment.FeatureFlag, err error) {
		var text string
		if err = r.Scan(&text, &f.SwitchedOff, &f.Version, &f.ApprovedSafeValues); err == nil {
			f.FlagDefinition, err = cache.decode(text)
		}
		return f, err
	})
}

// statusSQL reads the flag $1, or all flags if $1 is empty. A new flag that is waiting for approval has version 0.
const statusSQL = `
SELECT coalesce(f.definition, p.definition), coalesce(f.switched_off, false), coalesce(f.version, 0), coalesce(f.updated_at, p.at),
	u.evaluated_at, to_jsonb(p), f.definition -> 'approved_safe_values'
FROM feature_flag f
FULL JOIN (SELECT * FROM feature_flag_proposal WHERE NOT approved) p USING (key)
LEFT JOIN feature_flag_usage u USING (key)
WHERE $1 = '' OR key = $1
ORDER BY key`

func readStatuses(ctx context.Context, tx pgx.Tx, key string) ([]experiment.FlagStatus, error) {
	rows, err := tx.Query(ctx, statusSQL, key)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(r pgx.CollectableRow) (f experiment.FlagStatus, err error) {
		var evaluatedAt *time.Time
		err = r.Scan(&f.FlagDefinition, &f.SwitchedOff, &f.Version, &f.UpdatedAt, &evaluatedAt, &f.Proposal, &f.ApprovedSafeValues)
		if f.UpdatedAt = f.UpdatedAt.UTC(); evaluatedAt != nil {
			f.EvaluatedAt = evaluatedAt.UTC()
		}
		if f.Proposal != nil {
			f.Proposal.At, f.Proposal.Changes = f.Proposal.At.UTC(), listChanges(f.FeatureFlag, f.Proposal.Definition)
		}
		return f, err
	})
}

// listChanges compares next with the live definition of old. A flag with version 0 has no live definition.
func listChanges(old experiment.FeatureFlag, next experiment.FlagDefinition) []experiment.Change {
	if old.Version == 0 {
		old = experiment.FeatureFlag{}
	}
	return experiment.FlagChanges(old, experiment.FeatureFlag{FlagDefinition: next, SwitchedOff: old.SwitchedOff})
}

// List returns all flags. Flags and shipped experiments count as stale after staleDays.
func (s *Store) List(ctx context.Context, staleDays int) (list experiment.FlagList, err error) {
	err = pgtx.ReadSnapshot(ctx, s.DB, func(ctx context.Context, tx pgx.Tx) error {
		definitions, err := s.ReadDefinitions(ctx, tx)
		if err != nil {
			return err
		}
		flags, err := readStatuses(ctx, tx, "")
		list = describeFlags(definitions, flags, staleDays, s.Now())
		if err == nil {
			list.DeletedFlags, err = readDeletedFlags(ctx, tx)
		}
		return err
	})
	if err != nil {
		return list, fmt.Errorf("list the feature flags: %w", err)
	}
	return list, nil
}

// Get returns one flag, or experiment.ErrNotFound.
func (s *Store) Get(ctx context.Context, key string) (experiment.FlagStatus, error) {
	list, err := s.List(ctx, experiment.DefaultStaleDays)
	if err != nil {
		return experiment.FlagStatus{}, err
	}
	i := slices.IndexFunc(list.Flags, func(f experiment.FlagStatus) bool { return f.Key == key })
	if i < 0 {
		return experiment.FlagStatus{}, notFoundError(key)
	}
	f := list.Flags[i]
	if f.Proposal != nil {
		f.Proposal.Impact, err = s.assessProposal(ctx, f)
	}
	return f, err
}

// assessProposal returns the impact that approving the pending proposal of f would have now.
func (s *Store) assessProposal(ctx context.Context, f experiment.FlagStatus) (*experiment.Impact, error) {
	c := impact.Change{Subject: impact.Subject{Kind: impact.KindFlag, Key: f.Key}, Now: s.Now()}
	var warnings []string
	err := pgtx.ReadSnapshot(ctx, s.DB, func(ctx context.Context, tx pgx.Tx) (err error) {
		if c.Before, err = s.ReadDefinitions(ctx, tx); err != nil {
			return err
		}
		if c.Tested, err = tables.ReadTested(ctx, tx, c.Now); err != nil {
			return err
		}
		c.After = c.Before
		others := slices.DeleteFunc(slices.Clone(c.Before.Flags), func(o experiment.FeatureFlag) bool { return o.Key == f.Key })
		c.After.Flags = append(others, experiment.FeatureFlag{FlagDefinition: resolveProposal(f), SwitchedOff: f.SwitchedOff})
		warnings, err = warnAboutProposal(ctx, tx, f.Proposal, c)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("compute the impact of the proposal for the flag %q: %w", f.Key, err)
	}
	i := impact.Assess(c).Impact
	i.Warnings = warnings
	return &i, nil
}

// notFoundError is experiment.ErrNotFound for the flag with this key.
type notFoundError string

func (e notFoundError) Error() string {
	return fmt.Sprintf("the flag %.70q does not exist: run xpd flag list to see the keys", string(e))
}

func (notFoundError) Unwrap() error { return experiment.ErrNotFound }

// Problem implements problem.Classified.
func (e notFoundError) Problem() (slug, detail, field string) { return "not-found", e.Error(), "" }
