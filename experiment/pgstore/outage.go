package pgstore

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/leases"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/cachefile"
	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/internal/poll"
)

const (
	// cachedStartDelay is how long after its start a node waits for the database before it serves flags from the cached definitions.
	// A node that rejoins a healthy cluster should not serve the flags that it had when it stopped.
	cachedStartDelay = 3 * time.Second
	listReadTimeout  = 5 * time.Second
)

// outageCache holds what a node needs to evaluate flags without its database.
type outageCache struct {
	latest atomic.Pointer[cachedFlags] // nil until there are definitions from the file or from the database

	file       *cachefile.File[experiment.CachedDefinitions] // nil without Options.CacheDir
	fromFile   *experiment.Snapshot                          // the content of the file at the start, or nil
	savedAt    time.Time                                     // the modification time of that file
	usableFrom time.Time                                     // see cachedStartDelay
	logUse     sync.Once
}

// cachedFlags is one version of the definitions with its small ID lists.
type cachedFlags struct {
	snap  *experiment.Snapshot
	lists experiment.ListHashes // nil until the lists are read

	txSnapshot string // the transaction snapshot up to which lists covers the merges; "" until the lists are read
}

// openOutageCache reads the definitions that an earlier process has cached in dir.
func (s *Store) openOutageCache(dir string) {
	c := &s.outage
	c.file, c.usableFrom = cachefile.New[experiment.CachedDefinitions](dir, s.log), time.Now().Add(cachedStartDelay)
	c.file.Load(func(cached experiment.CachedDefinitions, savedAt time.Time) error {
		snap, err := cached.Snapshot(s.compiler.rule)
		if err == nil {
			c.fromFile, c.savedAt = snap, savedAt
			c.latest.Store(&cachedFlags{snap: snap, lists: cached.Lists})
		}
		return err
	})
}

// definitionsUnlessBlocked is Definitions for a request about a unit. If the node has not reached the database within
// Options.MaxBlocked of its start, the request fails at once, as in a blocked queue.
func (s *Store) definitionsUnlessBlocked(ctx context.Context) (*experiment.Snapshot, error) {
	if s.snapshot.Load() == nil && s.maxBlocked != nil && time.Since(s.createdAt) > s.maxBlocked() {
		return nil, blockedError{}
	}
	return s.Definitions(ctx)
}

// FlagDefinitions is Definitions for the evaluation of flags. If the node has not reached the database since its start, it returns
// the definitions from Options.CacheDir. These may be outdated, so they must not be used to enroll a unit.
func (s *Store) FlagDefinitions(ctx context.Context) (*experiment.Snapshot, error) {
	c := &s.outage
	if c.fromFile == nil || s.snapshot.Load() != nil {
		return s.definitionsUnlessBlocked(ctx)
	}
	soon, cancel := context.WithDeadline(ctx, c.usableFrom)
	defer cancel()
	if snap, err := s.Definitions(soon); err == nil || ctx.Err() != nil {
		return snap, err
	}
	c.logUse.Do(func() {
		s.log.WarnContext(ctx, "serving feature flags from cached definitions until the database responds", "version", c.fromFile.Version(), "saved_at", c.savedAt)
	})
	return c.fromFile, nil
}

// respondFromMemory evaluates a stateless request for flags without the database.
func (s *Store) respondFromMemory(snap *experiment.Snapshot, q experiment.Question) experiment.Answer {
	var lists experiment.ListHashes
	if cached := s.outage.latest.Load(); cached != nil && cached.snap == snap {
		lists = cached.lists
	}
	a, _ := snap.RespondWithLists(q, lists, s.now())
	return a
}

// maintainOutageCache keeps the cache and its file current until ctx ends.
func (s *Store) maintainOutageCache(ctx context.Context) error {
	var writer sync.WaitGroup
	defer writer.Wait()
	if s.outage.file != nil {
		writing, stop := context.WithCancel(context.WithoutCancel(ctx)) // The writer stops last, so that it stores the final update.
		defer stop()
		writer.Go(func() { s.outage.file.Run(writing) })
	}
	for {
		if err := panics.Catch(ctx, "the cache of definitions", func() error { return s.updateOutageCache(ctx) }); err != nil {
			s.log.DebugContext(ctx, "cannot read the ID lists of segments into memory; retrying", "error", err)
		}
		if ctx.Err() != nil {
			return nil
		}
		select {
		case <-ctx.Done():
		case <-s.reloaded:
		case <-poll.PaceOf(ctx).Tick(pollInterval):
		}
	}
}

// updateOutageCache caches the current definitions, and then their lists. A kill switch therefore reaches the file even if the
// database fails right after the change.
func (s *Store) updateOutageCache(ctx context.Context) error {
	snap, cached := s.snapshot.Load(), s.outage.latest.Load()
	if snap == nil {
		return nil
	}
	if cached == nil || cached.snap != snap {
		cached = &cachedFlags{snap: snap}
		s.outage.latest.Store(cached)
		s.outage.save(cached)
	}
	ids := snap.ListsFor(experiment.LeaseForm)
	if len(ids) == 0 || cached.txSnapshot != "" && !snap.Aliased() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, listReadTimeout)
	defer cancel()
	next := &cachedFlags{snap: snap}
	err := s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		var b pgx.Batch
		b.Queue(tables.GenericPlanSQL)
		b.Queue(`SELECT pg_current_snapshot()::text`).QueryRow(func(r pgx.Row) error { return r.Scan(&next.txSnapshot) })
		leases.QueueLists(&b, ids, cached.txSnapshot, &next.lists)
		return c.SendBatch(ctx, &b).Close()
	})
	if err != nil {
		return err
	}
	if cached.txSnapshot != "" {
		next.lists = cached.lists.With(next.lists)
	}
	if s.outage.latest.Store(next); !next.lists.Equal(cached.lists) {
		s.outage.save(next)
	}
	return nil
}

func (c *outageCache) save(f *cachedFlags) {
	if c.file != nil {
		c.file.Save(experiment.CachedDefinitions{Form: experiment.LeaseForm, Version: f.snap.Version(), Definitions: f.snap.Portable(), Lists: f.lists})
	}
}
