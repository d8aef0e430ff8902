package pgstore

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/leases"
	"github.com/xpd-platform/xpd/migrations"
)

// Migrate applies the pending migrations.
//
// Deprecated: Use [migrations.Apply].
func Migrate(ctx context.Context, conf *pgx.ConnConfig) error { return migrations.Apply(ctx, conf) }

// Aliases wraps a Store, for callers that merge IDs.
//
// Deprecated: Use the Store itself.
type Aliases struct{ *Store }

// AliasesOf wraps s.
//
// Deprecated: Use the Store itself.
func AliasesOf(s *Store) Aliases { return Aliases{s} }

// Drafts wraps a Store, for callers that delete drafts.
//
// Deprecated: Use the Store itself.
type Drafts struct{ *Store }

// Flags wraps a Store, for callers that evaluate feature flags.
//
// Deprecated: Use the Store itself.
type Flags struct{ *Store }

// Reviews wraps a Store, for callers that manage approvals.
//
// Deprecated: Use the Store itself.
type Reviews struct{ *Store }

// Targets wraps a Store, for callers that manage domains and segments.
//
// Deprecated: Use the Store itself.
type Targets struct{ *Store }

// Targets wraps s.
//
// Deprecated: Use the Store itself.
func (s *Store) Targets() Targets { return Targets{s} }

// Past wraps a Store, for callers that read the version history.
//
// Deprecated: Use the Store itself.
type Past struct{ *Store }

// NewPast wraps s.
//
// Deprecated: Use the Store itself.
func NewPast(s *Store) Past { return Past{s} }

// Targets returns the versions of domains and segments that bias the current run of e.
//
// Deprecated: Use [Store.TargetEdits].
func (p Past) Targets(ctx context.Context, e experiment.Experiment) ([]experiment.TargetVersion, error) {
	return p.TargetEdits(ctx, e)
}

// FeedingOf returns the writer for the rows of feeds, which are scheduled imports.
//
// Deprecated: Use [Store.Feeding].
func FeedingOf(s *Store) Feeding { return s.Feeding() }

// Leases wraps the manager of the SDK leases.
//
// Deprecated: Use [Store.Leases].
type Leases struct{ *leases.Manager }

// LeasesOf returns the manager of the SDK leases.
//
// Deprecated: Use [Store.Leases].
func LeasesOf(s *Store) Leases { return Leases{s.leases} }

// Links stores share links.
//
// Deprecated: Use [Store.Links].
type Links struct{ Store *Store }

// Share stores a new link.
func (l Links) Share(ctx context.Context, k experiment.Link) (experiment.Link, error) {
	return l.Store.Links().Share(ctx, k)
}

// Links returns the links of an experiment.
func (l Links) Links(ctx context.Context, key string) ([]experiment.Link, error) {
	return l.Store.Links().Links(ctx, key)
}

// Find returns the link that has the given secret.
func (l Links) Find(ctx context.Context, secret string) (experiment.Link, error) {
	return l.Store.Links().Find(ctx, secret)
}

// End revokes a link.
func (l Links) End(ctx context.Context, key, id string) error {
	return l.Store.Links().End(ctx, key, id)
}
