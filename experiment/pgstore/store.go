package pgstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/flagstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/impactstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/imports"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/leases"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/links"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/received"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/erasure"
	"github.com/xpd-platform/xpd/internal/panics"
)

// DB runs functions on the primary.
//
// Do retries fn if an attempt was interrupted, even if its commit may have succeeded, and never cancels fn. Every fn
// must therefore be idempotent, and its results may be used only if Do returns nil.
//
// Read is for a read-only fn. It waits while the primary may have been replaced unnoticed. Do relies on the commit to
// detect that case.
type DB interface {
	Do(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error
	Read(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error
}

// Options configures a Store. DB, ListenConn, Now, Logger and Registry are
// required.
type Options struct {
	DB         DB
	ListenConn func(ctx context.Context) (*pgx.Conn, error) // a new connection to the primary
	Now        func() time.Time
	Logger     *slog.Logger
	Registry   prometheus.Registerer

	// Compile compiles targeting rules. If it is nil, experiments cannot have rules.
	Compile func(text string) (experiment.Rule, error)
	// LimitRule rejects a new rule that would be too expensive to evaluate. It may be nil.
	LimitRule func(text string) error
	// MayApprove reports whether the user named person can still approve the experiments of an owner. If it is nil,
	// approvals never become invalid.
	MayApprove func(person, owner string) bool
	// MaxBlocked returns how long a queue of requests may wait for the database. After that time, the queue's requests
	// fail immediately until the database responds. If MaxBlocked is nil, each request waits until its context ends.
	MaxBlocked func() time.Duration
	// OnErasure receives each committed erasure before the erasure is acknowledged. It may be nil.
	OnErasure func(erasure.Ledger)
	// RewindMark returns a number that starts at 0, and grows with each restore or forced promotion of a site. It may be nil.
	RewindMark func() int64

	// CacheDir is a directory in which the store caches the definitions, to serve flags if it starts during an outage. It may be empty.
	CacheDir string

	CacheUnits int // the capacity of the unit cache; the default is 200,000
	MaxQueue   int // the number of units or events that may wait in each queue; the default is 20,000
}

func (o *Options) validate() error {
	if o.DB == nil || o.ListenConn == nil || o.Now == nil || o.Logger == nil || o.Registry == nil {
		return errors.New("the fields DB, ListenConn, Now, Logger and Registry are required")
	}
	if o.CacheUnits == 0 {
		o.CacheUnits = 200_000
	}
	if o.MaxQueue == 0 {
		o.MaxQueue = 20_000
	}
	if o.CacheUnits < 0 || o.MaxQueue < maxFlush {
		return fmt.Errorf("the field CacheUnits must be positive and MaxQueue must be at least %d, but they are %d and %d", maxFlush, o.CacheUnits, o.MaxQueue)
	}
	return nil
}

// Store serves requests about units, and stores the definitions: layers, domains, segments and experiments. It serves
// requests only while Run is running.
type Store struct {
	db       DB
	listen   func(ctx context.Context) (*pgx.Conn, error)
	now      func() time.Time
	log      *slog.Logger
	metrics  *metrics
	cache    cache
	compiler compiler

	mayApprove func(person, owner string) bool
	maxBlocked func() time.Duration
	createdAt  time.Time
	onErasure  func(erasure.Ledger)
	rewindMark func() int64

	imports  *imports.Importer
	leases   *leases.Manager
	flags    *flagstore.Store
	impacts  *impactstore.Store
	received *received.Store

	snapshot atomic.Pointer[experiment.Snapshot]
	loaded   atomic.Pointer[experiment.Definitions] // the definitions of the latest snapshot
	checked  atomic.Pointer[time.Time]              // when snapshot was last known to be current
	loading  *semaphore.Weighted                    // held while a snapshot is loaded
	reloaded chan struct{}                          // signals a new snapshot to maintainOutageCache
	outage   outageCache

	// changing serializes this node's changes. Concurrent changes would each hold a connection while they wait for the
	// definitions lock, and could exhaust the pool.
	changing *semaphore.Weighted
	// changingSet does the same for sets of changes. It is separate, so that a set sees in the database that a single change is waiting.
	changingSet *semaphore.Weighted
	set         *ChangeSet // not nil in the Store of a set

	// Each kind of request has its own group commit queue.
	lookups     *group[experiment.UnitKey, lookupResult]
	uncached    *group[enrollRequest, lookupResult] // looks up uncached units and enrolls the new ones; see uncached.go
	assignments *group[enrollRequest, enrollResult]
	exposures   *group[[]exposureRow, exposureResults]
	events      *group[tables.EventBatch, []experiment.EventResult]
	aliases     *group[aliasRequest, error]

	aliasFollower  aliasFollower
	attributeNames atomic.Pointer[attributeNames]
}

// New returns a Store; its schema must have been brought up to date by migrations.Apply
// before the first request.
func New(o Options) (*Store, error) {
	if err := o.validate(); err != nil {
		return nil, fmt.Errorf("invalid pgstore options: %w", err)
	}
	units, err := newCache(o.CacheUnits)
	if err != nil {
		return nil, fmt.Errorf("create the unit cache: %w", err)
	}
	rules, err := newCompiler(o)
	if err != nil {
		return nil, fmt.Errorf("cannot create the targeting rule cache: %w", err)
	}
	s := &Store{
		listen: o.ListenConn, now: o.Now, log: o.Logger, cache: units, compiler: rules,
		loading: semaphore.NewWeighted(1), changing: semaphore.NewWeighted(1), aliasFollower: aliasFollower{db: o.DB, cache: units},
		mayApprove: o.MayApprove, maxBlocked: o.MaxBlocked, onErasure: o.OnErasure, reloaded: make(chan struct{}, 1), createdAt: time.Now(),
		rewindMark: o.RewindMark, changingSet: semaphore.NewWeighted(1),
	}
	if s.rewindMark == nil {
		s.rewindMark = func() int64 { return 0 }
	}
	if o.CacheDir != "" {
		s.openOutageCache(o.CacheDir)
	}
	s.received = &received.Store{DB: o.DB, Now: o.Now, Logger: o.Logger}
	s.imports = imports.New(o.DB, o.Now, s.applyChange, s.received)
	s.connectDefinitions(o.DB)
	s.leases = leases.NewManager(o.DB, leases.Store{
		Definitions: s.Definitions, Refresh: s.refresh, AwaitVersion: s.awaitVersion, CheckNodes: requireLeaseSupport, WriteDecisions: s.writeDecisions,
		FlagUsage: &s.flags.Usage,
	}, o.Now, o.Logger)
	s.metrics = newMetrics(s, o.Registry)
	limit := int64(o.MaxQueue)
	s.lookups = newGroup(s, groupLookup, limit, s.flushLookups)
	s.uncached = newGroup(s, groupAssignment, limit, s.flushUncached)
	s.assignments = newGroup(s, groupAssignment, limit, s.flushEnrollments)
	s.exposures = newGroup(s, groupExposure, limit, s.flushExposures)
	s.events = newGroup(s, groupEvent, limit, s.flushEvents)
	s.aliases = newGroup(s, groupAlias, limit, s.flushAliases)
	return s, nil
}

// connectDefinitions makes s and its stores of flags and impacts use db.
func (s *Store) connectDefinitions(db DB) {
	s.db = db
	s.impacts = &impactstore.Store{DB: db, Now: s.timestamp, Change: s.change, ReadDefinitions: s.readCompilableDefinitions, Apply: s.applyRequest}
	s.flags = &flagstore.Store{
		DB: db, Now: s.timestamp, Logger: s.log,
		Change: s.applyChange, ReadDefinitions: s.readCompilableDefinitions, CheckRule: s.compiler.check, CheckNodes: requireFlagSupport,
		CheckPositions: requirePositionSupport, NewReleaseGate: s.impacts.NewReleaseGate,
	}
}

// Run follows the definitions and flushes writes until ctx ends. Cancel ctx only after the last request has completed,
// because waiting requests then fail.
func (s *Store) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.followDefinitions(ctx) })
	g.Go(func() error { return s.maintainOutageCache(ctx) })
	g.Go(func() error { return s.lookups.run(ctx) })
	g.Go(func() error { return s.uncached.run(ctx) })
	g.Go(func() error { return s.assignments.run(ctx) })
	g.Go(func() error { return s.exposures.run(ctx) })
	g.Go(func() error { return s.events.run(ctx) })
	g.Go(func() error { return s.aliases.run(ctx) })
	g.Go(func() error { return leases.Run(ctx, s.leases) })
	g.Go(func() error {
		return panics.Restart(ctx, "the expiry of early exposures", s.expireEarlyExposuresPeriodically)
	})
	g.Go(func() error { return panics.Restart(ctx, "the recording of flag usage", s.flags.RecordUsage) })
	g.Go(func() error { return panics.Restart(ctx, "the recording of received names", s.received.Run) })
	return g.Wait()
}

// Leases returns the manager of the SDK leases.
func (s *Store) Leases() *leases.Manager { return s.leases }

// Links returns the store of share links.
func (s *Store) Links() links.Store { return links.Store{DB: s.db, Now: s.timestamp} }

// Ready returns nil once the definitions have been loaded.
func (s *Store) Ready() error {
	if s.snapshot.Load() == nil {
		return errors.New("the experiment definitions are not loaded yet")
	}
	return nil
}
