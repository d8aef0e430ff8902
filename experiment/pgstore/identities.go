package pgstore

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// identity holds the alias data of a merged identity, which is a set of IDs that belong to one user.
type identity struct {
	canonical      experiment.UnitKey           // the ID under which new rows are written; the column alias.person
	aliasVersion   int64                        // the ID of the last transaction that changed the identity; the column alias.changed
	assignmentKeys map[int32]experiment.UnitKey // by run, the ID with the earliest assignment, which applies to all IDs
}

// idsOfSQL returns all IDs of the identity that includes $1.
const idsOfSQL = `
SELECT $1::uuid AS unit_key
UNION
SELECT o.unit_key FROM alias m JOIN alias o ON o.person = m.person WHERE m.unit_key = $1`

const lookUpIdentitiesSQL = `
SELECT m.unit_key, p.unit_key, p.changed, u.type, u.id, o.unit_key
FROM alias m
JOIN alias p ON p.unit_key = m.person
JOIN unit u ON u.key = m.person
JOIN alias o ON o.person = m.person
WHERE m.unit_key = ANY ($1::uuid[])`

// foundIdentity is an identity as lookUpIdentitiesSQL returns it.
type foundIdentity struct {
	identity

	unit experiment.Unit // the canonical ID
	ids  []experiment.UnitKey
}

// queueIdentities queues a query that adds the identity of each key to identities. A key without aliases gets no entry.
func queueIdentities(b *pgx.Batch, keys []experiment.UnitKey, identities map[experiment.UnitKey]*foundIdentity) {
	b.Queue(lookUpIdentitiesSQL, tables.UUIDs(keys)).Query(func(r pgx.Rows) error {
		var requested, canonical, id [16]byte
		var aliasVersion int64
		var unit experiment.Unit
		_, err := pgx.ForEachRow(r, []any{&requested, &canonical, &aliasVersion, &unit.Type, &unit.ID, &id}, func() error {
			p := identities[requested]
			if p == nil {
				p = &foundIdentity{identity: identity{canonical: canonical, aliasVersion: aliasVersion}, unit: unit}
				identities[requested] = p
			}
			p.ids = append(p.ids, id)
			return nil
		})
		return err
	})
}

// mergedState combines the stored data of all IDs of the identity. byUnit holds each ID's assignments and other stored data.
func (p *foundIdentity) mergedState(byUnit map[experiment.UnitKey]*experiment.Known) unitState {
	merged := p.identity
	merged.assignmentKeys = map[int32]experiment.UnitKey{}
	earliest := map[int32]experiment.Assignment{}
	var states []experiment.Known
	for _, id := range p.ids {
		k := byUnit[id]
		if k == nil {
			continue
		}
		states = append(states, *k)
		for _, a := range k.Assignments {
			if first, ok := earliest[a.RunID]; !ok || experiment.CompareAge(a, first) < 0 {
				earliest[a.RunID], merged.assignmentKeys[a.RunID] = a, id
			}
		}
	}
	return unitState{known: experiment.KnownOf(p.unit, states), identity: &merged}
}

// canonical returns the key under which new rows of the unit are written.
func (k unitState) canonical(unit experiment.UnitKey) experiment.UnitKey {
	if k.identity == nil {
		return unit
	}
	return k.identity.canonical
}

// assignmentKey returns the key under which the unit's assignment in a run is stored, or would be stored.
func (k unitState) assignmentKey(unit experiment.UnitKey, run int32) experiment.UnitKey {
	return k.decisionKey(k.canonical(unit), run)
}

// decisionKey is assignmentKey for an assignment that an SDK has made. A new row keeps the ID that the SDK has named, so that the row is the
// same if a later merge overtakes the assignment.
func (k unitState) decisionKey(unit experiment.UnitKey, run int32) experiment.UnitKey {
	if k.identity != nil {
		if id, ok := k.identity.assignmentKeys[run]; ok {
			return id
		}
	}
	return unit
}

// aliasFollower invalidates the cached identities that gained an ID on another node.
type aliasFollower struct {
	db    DB
	cache cache

	// These fields hold the server's start time and the transaction snapshot at the last poll. Transaction IDs are
	// comparable only within one server.
	serverStart time.Time
	txSnapshot  string
}

const (
	serverSnapshotSQL = `SELECT pg_postmaster_start_time(), pg_current_snapshot()::text`

	// mergedSinceSQL is serverSnapshotSQL plus the IDs of the identities that have changed since the transaction snapshot $1.
	// A transaction may get its ID long before it commits, so the query tests visibility in that snapshot. The query ignores
	// transaction IDs that are still in the future, because a restored database may contain such IDs from another server.
	mergedSinceSQL = serverSnapshotSQL + `, ARRAY(
	SELECT o.unit_key
	FROM alias c
	JOIN alias o ON o.person = c.person
	WHERE c.changed >= pg_snapshot_xmin($1::pg_snapshot)::text::bigint
		AND c.changed < pg_snapshot_xmax(pg_current_snapshot())::text::bigint
		AND NOT pg_visible_in_snapshot(c.changed::text::xid8, $1::pg_snapshot)
)`
)

// poll invalidates the identities that changed since the last call, or the whole cache if the server has changed. Only
// one goroutine may call it.
func (f *aliasFollower) poll(ctx context.Context) error {
	var serverStart time.Time
	var txSnapshot string
	var mergedIDs [][16]byte
	err := f.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		if f.txSnapshot == "" {
			return c.QueryRow(ctx, serverSnapshotSQL).Scan(&serverStart, &txSnapshot)
		}
		return c.QueryRow(ctx, mergedSinceSQL, f.txSnapshot).Scan(&serverStart, &txSnapshot, &mergedIDs)
	})
	if err != nil {
		return fmt.Errorf("cannot check for newly merged IDs: %w", err)
	}
	if serverStart.Equal(f.serverStart) {
		f.cache.invalidate(mergedIDs)
	} else {
		f.cache.invalidateAll()
	}
	f.serverStart, f.txSnapshot = serverStart, txSnapshot
	return nil
}
