package modelstore

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/recommend"
	"github.com/xpd-platform/xpd/recommend/wire"
)

const (
	refreshAfterAge = 5 * time.Second  // older entries are refreshed in the background
	staleAfter      = 45 * time.Second // for older entries, a request waits for the refresh, so that new events count within a minute
	dropAfter       = 30 * time.Minute // stale entries are kept this long as a fallback for a database outage

	maxCacheSize = 300_000 // interactions, plus 2 for each unit; about 40 MB
	maxReads     = 4       // concurrent reads, so that most connections stay free for assignments
	maxBatch     = 32      // units per read
	maxWaiting   = 4096    // units that are queued for a refresh
	readTimeout  = 10 * time.Second
)

// itemSQL is the item ID of event e as text. It treats 17, 17.0 and "17" as the same item.
const itemSQL = `CASE jsonb_typeof(e.properties -> '` + wire.ItemProperty + `')
	WHEN 'string' THEN e.properties ->> '` + wire.ItemProperty + `'
	WHEN 'number' THEN trim_scale((e.properties -> '` + wire.ItemProperty + `')::numeric)::text END`

// typeSQL is the type of event e. It treats a purchase with a negative value as a return, as accounting systems do.
const typeSQL = `CASE WHEN e.type = '` + wire.EventBought + `' AND e.value < 0 THEN '` + wire.EventReturned + `' ELSE e.type END`

// unsignedSQL is true if event e came from a browser client without a signed user token (experiment.SenderUnsignedPage).
const unsignedSQL = `e.sender IS NOT DISTINCT FROM 3`

// interactionsSQL reads the interactions of unit $1 and of its merged identities. Its limits cap the cost of a bot: it
// scans only the latest events of each ID, and returns only the latest interactions, with a much higher limit for
// purchases and returns. In the query, owned is true for purchases and returns, and place ranks the interactions of each of
// the two groups from the newest. The output columns are the fields of recommend.Deed, with n as Count.
const interactionsSQL = `
SELECT item, type, n, last, unsigned
FROM (
	SELECT *, row_number() OVER (PARTITION BY owned ORDER BY last DESC, item) AS place
	FROM (
		SELECT item, type, count(*) AS n, max(occurred_at) AS last, unsigned, type IN ('` + wire.EventBought + `', '` + wire.EventReturned + `') AS owned
		FROM (SELECT $1::uuid AS key UNION SELECT o.unit_key FROM alias m JOIN alias o ON o.person = m.person WHERE m.unit_key = $1) id
		CROSS JOIN LATERAL (
			SELECT ` + itemSQL + ` AS item, ` + typeSQL + ` AS type, e.occurred_at, ` + unsignedSQL + ` AS unsigned
			FROM event e
			WHERE e.unit_key = id.key
			ORDER BY e.occurred_at DESC
			LIMIT 50000
		) latest
		WHERE item IS NOT NULL AND type <> '` + wire.EventRecommended + `'
		GROUP BY item, type, unsigned
	) summed
) placed
WHERE place <= CASE WHEN owned THEN 5000 ELSE 300 END`

// forceIndexSQL disables sequential scans, so that a plan that was cached while the table was small does not scan the
// whole table later.
const forceIndexSQL = `SELECT set_config('enable_seqscan', 'off', true), set_config('jit', 'off', true), set_config('plan_cache_mode', 'force_generic_plan', true)`

// interactionCache caches the interactions of the units that recently requested recommendations.
type interactionCache struct {
	o     Options
	queue chan experiment.UnitKey // the units that wait for a refresh

	mu      sync.Mutex
	version int64 // the version of the experiment definitions; a change may mean that a user was erased
	units   *simplelru.LRU[experiment.UnitKey, cacheEntry]
	size    int                                  // the total size of the entries, limited by maxCacheSize
	reading map[experiment.UnitKey]chan struct{} // each channel is closed when the unit's read has finished
}

type cacheEntry struct {
	interactions []recommend.Deed
	asOf         time.Time // when the read of the interactions began
}

func (k cacheEntry) size() int { return 2 + len(k.interactions) }

func newInteractionCache(o Options) *interactionCache {
	d := &interactionCache{o: o, queue: make(chan experiment.UnitKey, maxWaiting), reading: map[experiment.UnitKey]chan struct{}{}}
	d.units, _ = simplelru.NewLRU(math.MaxInt, func(_ experiment.UnitKey, k cacheEntry) { d.size -= k.size() }) // fails only for a size below 1
	return d
}

// lock locks the cache, and empties it if a user may have been erased.
func (ic *interactionCache) lock() {
	ic.mu.Lock()
	if version := ic.o.Definitions.Version(); version != ic.version {
		ic.version = version
		ic.units.Purge()
	}
}

// load returns the unit's interactions, and whether they are fresh. If the cached entry is stale, it waits for a refresh
// until the timeout Options.Patience. Each recommend.Deed aggregates the unit's events of one type for one item.
func (ic *interactionCache) load(ctx context.Context, unit experiment.UnitKey) (_ []recommend.Deed, fresh bool) {
	k, read := ic.get(unit, true)
	if ic.o.Now().Sub(k.asOf) >= staleAfter && read != nil && ic.o.Ready() == nil {
		timeout := time.NewTimer(ic.o.Patience)
		defer timeout.Stop()
		select {
		case <-read:
		case <-timeout.C:
		case <-ctx.Done():
		}
		k, _ = ic.get(unit, false)
	}
	return k.interactions, ic.o.Now().Sub(k.asOf) < staleAfter
}

// get returns the cached entry. If renew is true and the entry is old, it queues a refresh. The channel read is closed
// when a pending refresh has finished, and is nil if none is pending.
func (ic *interactionCache) get(unit experiment.UnitKey, renew bool) (k cacheEntry, read <-chan struct{}) {
	ic.lock()
	defer ic.mu.Unlock()
	k, _ = ic.units.Get(unit)
	if renew && ic.reading[unit] == nil && ic.o.Now().Sub(k.asOf) >= refreshAfterAge {
		select {
		case ic.queue <- unit:
			ic.reading[unit] = make(chan struct{})
		default:
		}
	}
	return k, ic.reading[unit]
}

// run refreshes the queued units until ctx ends. It reads them in batches with one round trip each, so it becomes more
// efficient under load.
func (ic *interactionCache) run(ctx context.Context) {
	for {
		var units []experiment.UnitKey
		select {
		case <-ctx.Done():
			return
		case unit := <-ic.queue:
			units = append(units, unit)
		}
		for more := true; more && len(units) < maxBatch; {
			select {
			case unit := <-ic.queue:
				units = append(units, unit)
			default:
				more = false
			}
		}
		for retry := true; retry; {
			retry = ic.refresh(ctx, units)
		}
	}
}

// refresh reads and caches the interactions of units. It returns true if the read must be repeated, because a user may
// have been erased in the meantime.
func (ic *interactionCache) refresh(ctx context.Context, units []experiment.UnitKey) (retry bool) {
	version, asOf := ic.o.Definitions.Version(), ic.o.Now()
	found := make([][]recommend.Deed, len(units))
	err := panics.Catch(ctx, "the interaction cache", func() (err error) { // The waiting requests must be released.
		found, err = ic.read(ctx, units)
		return err
	})
	if err != nil && ctx.Err() == nil {
		ic.o.Logger.DebugContext(ctx, "failed to read the units' events for recommendations", "error", err)
	}
	ic.lock()
	defer ic.mu.Unlock()
	if err == nil && version != ic.version {
		return true
	}
	for i, unit := range units {
		if k := (cacheEntry{found[i], asOf}); err == nil {
			ic.units.Remove(unit)
			ic.units.Add(unit, k)
			ic.size += k.size()
		}
		close(ic.reading[unit])
		delete(ic.reading, unit)
	}
	for ic.size > maxCacheSize {
		ic.units.RemoveOldest()
	}
	return false
}

func (ic *interactionCache) read(ctx context.Context, units []experiment.UnitKey) ([][]recommend.Deed, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	found := make([][]recommend.Deed, len(units))
	err := ic.o.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		var b pgx.Batch
		b.Queue(forceIndexSQL)
		for i, unit := range units {
			b.Queue(interactionsSQL, [16]byte(unit)).Query(func(rows pgx.Rows) (err error) {
				found[i], err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (interaction recommend.Deed, err error) {
					err = row.Scan(&interaction.Item, &interaction.Type, &interaction.Count, &interaction.Last, &interaction.Unsigned)
					return interaction, err
				})
				return err
			})
		}
		return c.SendBatch(ctx, &b).Close()
	})
	return found, err
}

// evictExpired removes the least recently used entries that are older than dropAfter.
func (ic *interactionCache) evictExpired() {
	ic.lock()
	defer ic.mu.Unlock()
	for now := ic.o.Now(); ; ic.units.RemoveOldest() {
		if _, k, ok := ic.units.GetOldest(); !ok || now.Sub(k.asOf) < dropAfter {
			return
		}
	}
}
