// Package lostwrites has what the agent, the store and the API share of the recovery of lost writes. Package
// cmd/xpd/internal/writerecovery performs the recovery, and docs/internals/decisions/lost-writes.md explains the design.
package lostwrites

import "context"

// History identifies the transactions of a node that the cluster has lost.
type History struct {
	ID    string // unique in the cluster, and valid as a file name
	Fork  string // the WAL position at which the node left the cluster's history
	Epoch uint64 // the epoch in which the node returned

	FirstLost  uint64   // This transaction and all later transactions are lost.
	Unfinished []uint64 // These earlier transactions are lost too.
}

// AnonymizeSQL is a list of assignments that removes the personal data from a row of lost_write. An event keeps its ID and its type.
const AnonymizeSQL = `unit_key = NULL, other_key = NULL, data = jsonb_strip_nulls(jsonb_build_object('id', data -> 'id', 'type', data -> 'type'))`

type sqlOriginKey struct{}

// WithSQLOrigin returns a context for storing events that come from an application's transactions. Such events are never recovered,
// because their transactions may be lost too.
func WithSQLOrigin(ctx context.Context) context.Context {
	return context.WithValue(ctx, sqlOriginKey{}, true)
}

// IsFromSQL reports whether ctx comes from WithSQLOrigin.
func IsFromSQL(ctx context.Context) bool { return ctx.Value(sqlOriginKey{}) != nil }
