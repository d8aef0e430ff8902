package modelstore

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/recommend"
)

const (
	renewAfter = 5 * time.Second  // an answer from older deeds has them read again, without waiting for it
	waitAfter  = 45 * time.Second // and from here it waits: new behaviour counts within a minute
	dropAfter  = 30 * time.Minute // until then they are better than none, should the database be gone

	maxKept    = 300_000 // deeds, and 2 for each unit: some 40 MB
	maxReads   = 4       // at once, so that most connections stay free for assignments
	maxBatch   = 32      // units of one read
	maxWaiting = 4096
	readLimit  = 10 * time.Second
)

// itemSQL is the item of the event e as text: 17, 17.0 and "17" are one.
const itemSQL = `CASE jsonb_typeof(e.properties -> '` + client.ItemProperty + `')
	WHEN 'string' THEN e.properties ->> '` + client.ItemProperty + `'
	WHEN 'number' THEN trim_scale((e.properties -> '` + client.ItemProperty + `')::numeric)::text END`

// typeSQL takes a quantity below 0 for a return, as shops' own books have it.
const typeSQL = `CASE WHEN e.type = '` + client.EventBought + `' AND e.value < 0 THEN '` + client.EventReturned + `' ELSE e.type END`

const unsignedSQL = `e.sender IS NOT DISTINCT FROM 3` // experiment.SenderUnsignedPage

// deedsSQL reads the person who has the id $1. Its limits bound what a bot costs: so many events
// of each id are looked at, and of what they come to the latest are kept, far more of what was bought.
const deedsSQL = `
SELECT item, type, n, last, unsigned
FROM (
	SELECT *, row_number() OVER (PARTITION BY owned ORDER BY last DESC, item) AS place
	FROM (
		SELECT item, type, count(*) AS n, max(occurred_at) AS last, unsigned, type IN ('` + client.EventBought + `', '` + client.EventReturned + `') AS owned
		FROM (SELECT $1::uuid AS key UNION SELECT o.unit_key FROM alias m JOIN alias o ON o.person = m.person WHERE m.unit_key = $1) id
		CROSS JOIN LATERAL (
			SELECT ` + itemSQL + ` AS item, ` + typeSQL + ` AS type, e.occurred_at, ` + unsignedSQL + ` AS unsigned
			FROM event e
			WHERE e.unit_key = id.key
			ORDER BY e.occurred_at DESC
			LIMIT 50000
		) latest
		WHERE item IS NOT NULL AND type <> '` + client.EventRecommended + `'
		GROUP BY item, type, unsigned
	) summed
) placed
WHERE place <= CASE WHEN owned THEN 5000 ELSE 300 END`

// byKeySQL keeps a plan that was made while the table was small from scanning all of it later.
const byKeySQL = `SELECT set_config('enable_seqscan', 'off', true), set_config('jit', 'off', true), set_config('plan_cache_mode', 'force_generic_plan', true)`

// deeds remembers those of the units that have asked lately.
type deeds struct {
	o      Options
	wanted chan experiment.UnitKey

	mu      sync.Mutex
	version int64 // of the definitions: with another one, somebody may have been erased
	units   *simplelru.LRU[experiment.UnitKey, known]
	size    int
	reading map[experiment.UnitKey]chan struct{} // closed when it is over
}

type known struct {
	deeds []recommend.Deed
	asOf  time.Time
}

func (k known) size() int { return 2 + len(k.deeds) }

func newDeeds(o Options) *deeds {
	d := &deeds{o: o, wanted: make(chan experiment.UnitKey, maxWaiting), reading: map[experiment.UnitKey]chan struct{}{}}
	d.units, _ = simplelru.NewLRU(math.MaxInt, func(_ experiment.UnitKey, k known) { d.size -= k.size() }) // it fails for no size above 0
	return d
}

// lock also forgets all if somebody may have been erased.
func (d *deeds) lock() {
	d.mu.Lock()
	if version := d.o.Definitions.Version(); version != d.version {
		d.version = version
		d.units.Purge()
	}
}

// of returns the best that can be had in time, and whether that is recent enough.
func (d *deeds) of(ctx context.Context, unit experiment.UnitKey) (_ []recommend.Deed, fresh bool) {
	k, read := d.get(unit, true)
	if d.o.Now().Sub(k.asOf) >= waitAfter && read != nil && d.o.Ready() == nil {
		patience := time.NewTimer(d.o.Patience)
		defer patience.Stop()
		select {
		case <-read:
		case <-patience.C:
		case <-ctx.Done():
		}
		k, _ = d.get(unit, false)
	}
	return k.deeds, d.o.Now().Sub(k.asOf) < waitAfter
}

// get returns what is known, and may have it renewed: then read is closed when that is over.
func (d *deeds) get(unit experiment.UnitKey, renew bool) (k known, read <-chan struct{}) {
	d.lock()
	defer d.mu.Unlock()
	k, _ = d.units.Get(unit)
	if renew && d.reading[unit] == nil && d.o.Now().Sub(k.asOf) >= renewAfter {
		select {
		case d.wanted <- unit:
			d.reading[unit] = make(chan struct{})
		default:
		}
	}
	return k, d.reading[unit]
}

// run reads what is wanted until ctx ends: all that wait in one round trip, so that it keeps up the better the more there are.
func (d *deeds) run(ctx context.Context) {
	for {
		var units []experiment.UnitKey
		select {
		case <-ctx.Done():
			return
		case unit := <-d.wanted:
			units = append(units, unit)
		}
		for more := true; more && len(units) < maxBatch; {
			select {
			case unit := <-d.wanted:
				units = append(units, unit)
			default:
				more = false
			}
		}
		for again := true; again; {
			again = d.renew(ctx, units)
		}
	}
}

// renew reports whether it must be done again, as a unit may have been erased meanwhile.
func (d *deeds) renew(ctx context.Context, units []experiment.UnitKey) (again bool) {
	version, asOf := d.o.Definitions.Version(), d.o.Now()
	found, err := d.read(ctx, units)
	if err != nil && ctx.Err() == nil {
		d.o.Logger.DebugContext(ctx, "the events of units cannot be read", "error", err)
	}
	d.lock()
	defer d.mu.Unlock()
	if err == nil && version != d.version {
		return true
	}
	for i, unit := range units {
		if k := (known{found[i], asOf}); err == nil {
			d.units.Remove(unit)
			d.units.Add(unit, k)
			d.size += k.size()
		}
		close(d.reading[unit])
		delete(d.reading, unit)
	}
	for d.size > maxKept {
		d.units.RemoveOldest()
	}
	return false
}

func (d *deeds) read(ctx context.Context, units []experiment.UnitKey) ([][]recommend.Deed, error) {
	ctx, cancel := context.WithTimeout(ctx, readLimit)
	defer cancel()
	found := make([][]recommend.Deed, len(units))
	err := d.o.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		var b pgx.Batch
		b.Queue(byKeySQL)
		for i, unit := range units {
			b.Queue(deedsSQL, [16]byte(unit)).Query(func(rows pgx.Rows) (err error) {
				found[i], err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (one recommend.Deed, err error) {
					err = row.Scan(&one.Item, &one.Type, &one.Count, &one.Last, &one.Unsigned)
					return one, err
				})
				return err
			})
		}
		return c.SendBatch(ctx, &b).Close()
	})
	return found, err
}

// sweep forgets units that have left.
func (d *deeds) sweep() {
	d.lock()
	defer d.mu.Unlock()
	for now := d.o.Now(); ; d.units.RemoveOldest() {
		if _, k, ok := d.units.GetOldest(); !ok || now.Sub(k.asOf) < dropAfter {
			return
		}
	}
}
