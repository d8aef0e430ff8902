package pgstore

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// person is what a node knows of somebody with several ids, beside what decides about
// treatments.
type person struct {
	canonical experiment.UnitKey           // for which new rows are written
	changed   int64                        // tells whether other ids came to the person since
	holders   map[int32]experiment.UnitKey // by run: the id whose assignment stands
}

// idsOfSQL returns all ids of the person who has $1.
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

// foundPerson is a person as lookUpPeopleSQL finds one.
type foundPerson struct {
	person

	unit experiment.Unit // the canonical id
	ids  []experiment.UnitKey
}

func queuePeople(b *pgx.Batch, keys []experiment.UnitKey, people map[experiment.UnitKey]*foundPerson) {
	b.Queue(lookUpPeopleSQL, uuids(keys)).Query(func(r pgx.Rows) error {
		var asked, canonical, id [16]byte
		var changed int64
		var unit experiment.Unit
		_, err := pgx.ForEachRow(r, []any{&asked, &canonical, &changed, &unit.Type, &unit.ID, &id}, func() error {
			p := people[asked]
			if p == nil {
				p = &foundPerson{person: person{canonical: canonical, changed: changed}, unit: unit}
				people[asked] = p
			}
			p.ids = append(p.ids, id)
			return nil
		})
		return err
	})
}

// known returns what all ids of the person have together.
func (p *foundPerson) known(byUnit map[experiment.UnitKey]*experiment.Known) kept {
	who := p.person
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
	return kept{known: experiment.KnownOf(p.unit, all), person: &who}
}

// canonical returns the id for which new rows of the unit's are written.
func (k kept) canonical(unit experiment.UnitKey) experiment.UnitKey {
	if k.person == nil {
		return unit
	}
	return k.person.canonical
}

// holder returns the id under which a run of the unit's stands, or would.
func (k kept) holder(unit experiment.UnitKey, run int32) experiment.UnitKey {
	if k.person != nil {
		if id, ok := k.person.holders[run]; ok {
			return id
		}
	}
	return k.canonical(unit)
}

// peopleFollower drops from the cache who got another id on another node.
type peopleFollower struct {
	db    DB
	cache cache

	// What was seen last: transactions by their numbers, which are those of one server.
	server time.Time
	seen   string
}

const (
	seenSQL = `SELECT pg_postmaster_start_time(), pg_current_snapshot()::text`

	// A number may be taken long before its transaction is seen, so what counts is whether
	// it was. Those of another server, in a restored database, may be yet to come.
	joinedSinceSQL = seenSQL + `, ARRAY(
	SELECT o.unit_key
	FROM alias c
	JOIN alias o ON o.person = c.person
	WHERE c.changed >= pg_snapshot_xmin($1::pg_snapshot)::text::bigint
		AND c.changed < pg_snapshot_xmax(pg_current_snapshot())::text::bigint
		AND NOT pg_visible_in_snapshot(c.changed::text::xid8, $1::pg_snapshot)
)`
)

// check is called by one goroutine.
func (f *peopleFollower) check(ctx context.Context) error {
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
		f.cache.forget(joined)
	} else {
		f.cache.forgetAll()
	}
	f.server, f.seen = server, seen
	return nil
}
