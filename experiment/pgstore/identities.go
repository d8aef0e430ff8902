package pgstore

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// identity holds the alias data of a merged identity.
type identity struct {
	canonical experiment.UnitKey           // the ID under which new rows are written
	changed   int64                        // changes whenever the identity gains an ID
	holders   map[int32]experiment.UnitKey // by run, the ID that has the winning assignment
}

// idsOfSQL returns all IDs of the identity that includes $1.
const idsOfSQL = `
SELECT $1::uuid AS unit_key
UNION
SELECT o.unit_key FROM alias m JOIN alias o ON o.person = m.person WHERE m.unit_key = $1`

const lookUpPeopleSQL = `
SELECT m.unit_key, p.unit_key, p.changed, u.type, u.id, o.unit_key
FROM alias m
JOIN alias p ON p.unit_key = m.person
JOIN unit u ON u.key = m.person
JOIN alias o ON o.person = m.person
WHERE m.unit_key = ANY ($1::uuid[])`

// foundIdentity is an identity as lookUpPeopleSQL returns it.
type foundIdentity struct {
	identity

	unit experiment.Unit // the canonical ID
	ids  []experiment.UnitKey
}

func queuePeople(b *pgx.Batch, keys []experiment.UnitKey, people map[experiment.UnitKey]*foundIdentity) {
	b.Queue(lookUpPeopleSQL, tables.UUIDs(keys)).Query(func(r pgx.Rows) error {
		var asked, canonical, id [16]byte
		var changed int64
		var unit experiment.Unit
		_, err := pgx.ForEachRow(r, []any{&asked, &canonical, &changed, &unit.Type, &unit.ID, &id}, func() error {
			p := people[asked]
			if p == nil {
				p = &foundIdentity{identity: identity{canonical: canonical, changed: changed}, unit: unit}
				people[asked] = p
			}
			p.ids = append(p.ids, id)
			return nil
		})
		return err
	})
}

// mergedState combines the stored data of all IDs of the identity.
func (p *foundIdentity) mergedState(byUnit map[experiment.UnitKey]*experiment.Known) unitState {
	who := p.identity
	who.holders = map[int32]experiment.UnitKey{}
	standing := map[int32]experiment.Assignment{}
	var all []experiment.Known
	for _, id := range p.ids {
		k := byUnit[id]
		if k == nil {
			continue
		}
		all = append(all, *k)
		for _, a := range k.Assignments {
			if first, ok := standing[a.RunID]; !ok || experiment.CompareAge(a, first) < 0 {
				standing[a.RunID], who.holders[a.RunID] = a, id
			}
		}
	}
	return unitState{known: experiment.KnownOf(p.unit, all), identity: &who}
}

// canonical returns the key under which new rows of the unit are written.
func (k unitState) canonical(unit experiment.UnitKey) experiment.UnitKey {
	if k.identity == nil {
		return unit
	}
	return k.identity.canonical
}

// holder returns the key under which the unit's assignment in a run is stored, or would be stored.
func (k unitState) holder(unit experiment.UnitKey, run int32) experiment.UnitKey {
	if k.identity != nil {
		if id, ok := k.identity.holders[run]; ok {
			return id
		}
	}
	return k.canonical(unit)
}

// aliasFollower invalidates the cached identities that gained an ID on another node.
type aliasFollower struct {
	db    DB
	cache cache

	// The last poll saw this server start time and this transaction snapshot. Transaction IDs are comparable only
	// within one server.
	server time.Time
	seen   string
}

const (
	seenSQL = `SELECT pg_postmaster_start_time(), pg_current_snapshot()::text`

	// A transaction may get its ID long before it commits, so the query tests visibility in the previous snapshot. A
	// restored database may contain IDs from another server that are still in the future here.
	joinedSinceSQL = seenSQL + `, ARRAY(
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
	var server time.Time
	var seen string
	var joined [][16]byte
	err := f.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		if f.seen == "" {
			return c.QueryRow(ctx, seenSQL).Scan(&server, &seen)
		}
		return c.QueryRow(ctx, joinedSinceSQL, f.seen).Scan(&server, &seen, &joined)
	})
	if err != nil {
		return fmt.Errorf("look for new ids of people: %w", err)
	}
	if server.Equal(f.server) {
		f.cache.invalidate(joined)
	} else {
		f.cache.invalidateAll()
	}
	f.server, f.seen = server, seen
	return nil
}
