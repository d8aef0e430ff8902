package pgstore

import (
	"context"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// attributeNames lists the names of the attributes that feeds (scheduled imports) have loaded, as of one version of the
// definitions.
type attributeNames struct {
	version int64
	names   []string
}

// attributesOfSQL returns the attributes of the ID $1 and of all IDs that were merged with it. The requested ID comes
// last, so its values take precedence.
const attributesOfSQL = `
SELECT latest.attributes
FROM (` + idsOfSQL + `) id
CROSS JOIN LATERAL (SELECT since, attributes FROM unit_attribute WHERE unit_key = id.unit_key ORDER BY since DESC LIMIT 1) latest
ORDER BY id.unit_key = $1, latest.since`

// queueAttributes queues a query that adds the stored attributes of u to *values. It creates the map if necessary.
func queueAttributes(b *pgx.Batch, u experiment.Unit, values *map[string]experiment.Value) {
	b.Queue(attributesOfSQL, [16]byte(u.Key())).Query(func(r pgx.Rows) error {
		found, err := pgx.CollectRows(r, pgx.RowTo[map[string]experiment.Value])
		for _, attributes := range found {
			if *values == nil {
				*values = map[string]experiment.Value{}
			}
			maps.Copy(*values, attributes)
		}
		return err
	})
}

// storedAttributes reads a unit's stored attributes when a rule first uses a name that a feed has loaded. The values
// are not cached, because nodes are not notified of changes.
type storedAttributes struct {
	read    func(queue func(*pgx.Batch)) error // runs the queued statements in one round trip
	s       *Store
	version int64 // of the definitions
	unit    experiment.Unit
	values  map[string]experiment.Value // nil until read
	err     error                       // if set, decisions that used stored attributes are invalid
}

// withAttributes returns the assignment request q with lazy access to the unit's stored attributes, and a function that
// returns any error from reading them.
func withAttributes(ctx context.Context, s *Store, snap *experiment.Snapshot, q experiment.Question) (experiment.Question, func() error) {
	if cached := s.attributeNames.Load(); cached != nil && cached.version == snap.Version() && len(cached.names) == 0 {
		return q, func() error { return nil }
	}
	stored := &storedAttributes{s: s, version: snap.Version(), unit: q.Unit, read: func(queue func(*pgx.Batch)) error {
		return s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
			var b pgx.Batch
			b.Queue(tables.ByKeySQL)
			queue(&b)
			return c.SendBatch(ctx, &b).Close()
		})
	}}
	q.Stored = stored
	return q, func() error { return stored.err }
}

// Attribute returns the stored value of an attribute, and whether the unit has one. It implements experiment.StoredAttributes.
func (a *storedAttributes) Attribute(name string) (any, bool) {
	if a.err != nil || !slices.Contains(a.names(), name) {
		return nil, false
	}
	if a.values == nil {
		a.err = a.read(func(b *pgx.Batch) {
			a.values = map[string]experiment.Value{}
			queueAttributes(b, a.unit, &a.values)
		})
	}
	v, ok := a.values[name]
	return v.Any(), ok
}

// names returns the names of the attributes that feeds have loaded. They are cached for each version of the definitions.
func (a *storedAttributes) names() []string {
	if cached := a.s.attributeNames.Load(); cached != nil && cached.version == a.version {
		return cached.names
	}
	found := attributeNames{version: a.version}
	a.err = a.read(func(b *pgx.Batch) {
		b.Queue(tables.AttributeNamesSQL).QueryRow(func(r pgx.Row) error { return r.Scan(&found.names) })
	})
	if a.err == nil {
		a.s.attributeNames.Store(&found)
	}
	return found.names
}
