package erasure

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/internal/poll"
)

const (
	codeNotCopied  finding.Code = "XPD-D093"
	codeNotApplied finding.Code = "XPD-D094"

	checkInterval   = time.Second // A check does no I/O unless something has changed.
	pauseFactor     = 20          // limits the share of a CPU while erasures keep arriving
	startupInterval = 250 * time.Millisecond
	uploadInterval  = 5 * time.Second  // the minimum between two accesses to a repository
	verifyInterval  = 15 * time.Minute // the maximum, which repairs a deleted or overwritten copy
)

// Database is the ledger in PostgreSQL. An erasure is in this ledger only if the erasure has been applied to the data.
type Database interface {
	Read(ctx context.Context) (Ledger, error)
	// Apply erases the data that the erasures cover, and adds the erasures to the ledger. It is atomic and idempotent.
	Apply(ctx context.Context, l Ledger) error
}

// Repository is the ledger in a backup repository.
type Repository struct {
	// Name returns the repository's location, or "" while this node is not responsible for the repository.
	Name func() string
	// Merge adds erasures to the repository's ledger, and returns the merged ledger.
	Merge func(ctx context.Context, l Ledger) (Ledger, error)
}

// Options configures a Syncer. All fields except Repositories are required.
type Options struct {
	Dir          string // the node's directory
	Database     Database
	Repositories []Repository
	// Version returns a value that changes whenever the database's ledger may have changed.
	Version func(ctx context.Context) (string, error)
	// PeerAhead returns the name of a running node whose Syncer.Latest may be after the given time, or "".
	PeerAhead func(micros int64) string
	Logger    *slog.Logger
}

// Syncer merges a node's ledger with the ledgers of the database and the backup repositories.
type Syncer struct {
	o    Options
	file *File

	fileStatus, databaseStatus status
	repositoryStatus           []status
}

// status is the current finding about one copy of the ledger, or nil.
type status = atomic.Pointer[finding.Finding]

// NewSyncer reads the node's ledger. A failure becomes a finding, because it must not keep PostgreSQL from starting.
func NewSyncer(o Options) *Syncer {
	s := &Syncer{o: o, file: NewFile(o.Dir), repositoryStatus: make([]status, len(o.Repositories))}
	s.Record(Ledger{})
	return s
}

// Record adds erasures to the node's ledger. A failure becomes a finding, and Run tries again.
func (s *Syncer) Record(l Ledger) {
	s.reportCopy(&s.fileStatus, "the node's directory", s.file.Merge(l))
}

// Latest returns the time of the latest erasure in the node's ledger, in microseconds since 1970. It does not block.
func (s *Syncer) Latest() int64 { return s.file.latest.Load() }

// AwaitApplied returns nil once the database has the erasures that this node and the other running nodes know of. A node must not
// use the data before that.
func (s *Syncer) AwaitApplied(ctx context.Context) error {
	return poll.Until(ctx, startupInterval, func(ctx context.Context) (bool, error) {
		var latest int64
		err := panics.Catch(ctx, workerName, func() (err error) {
			latest, err = s.syncDatabase(ctx)
			return err
		})
		if err != nil {
			s.o.Logger.WarnContext(ctx, "could not compare the erasure ledger with the database, will retry", "error", err)
			return false, nil
		}
		if peer := s.o.PeerAhead(latest); peer != "" {
			s.reportUnapplied(finding.SeverityNotice, "this node serves no experiment data until "+peer+" has checked the database for missing erasures")
			return false, nil
		}
		s.databaseStatus.Store(nil)
		return true, nil
	})
}

const workerName = "the erasure ledger"

// Run keeps the ledgers equal until ctx ends. Each copy has its own loop, so that a repository that hangs delays nothing else.
func (s *Syncer) Run(ctx context.Context) error {
	var loops sync.WaitGroup
	for i := range s.o.Repositories {
		loops.Go(func() { panics.Loop(ctx, workerName, func(ctx context.Context) { s.followRepository(ctx, i) }) })
	}
	panics.Loop(ctx, workerName, s.followDatabase)
	loops.Wait()
	return nil
}

// syncPoint identifies the inputs of a merge. A merge with the same inputs would change nothing.
type syncPoint struct {
	other string // the database's version or the repository's name
	file  uint64
}

func (s *Syncer) followDatabase(ctx context.Context) {
	var synced syncPoint
	var next time.Time
	poll.PaceOf(ctx).Every(ctx, checkInterval, 0, func(ctx context.Context) {
		s.Record(Ledger{}) // Retry a failed write.
		version, err := s.o.Version(ctx)
		point, started := syncPoint{version, s.file.version.Load()}, time.Now()
		if err != nil || point == synced || started.Before(next) {
			return
		}
		if _, err := s.syncDatabase(ctx); err == nil {
			synced = point
			s.databaseStatus.Store(nil)
		}
		next = time.Now().Add(min(pauseFactor*time.Since(started), uploadInterval)) // The duration may include an outage.
	})
}

// syncDatabase merges the ledgers of the node and the database, and returns the time of the database's latest erasure.
func (s *Syncer) syncDatabase(ctx context.Context) (latest int64, err error) {
	known := s.file.snapshot() // Taken first, so that a concurrent erasure does not seem to be missing from the database.
	stored, err := s.o.Database.Read(ctx)
	if err != nil {
		return 0, err
	}
	s.Record(stored)
	missing := known.Without(stored)
	if len(missing.Times) == 0 {
		return stored.latest(), nil
	}
	missing.Merge(Ledger{Secrets: known.Secrets})
	if current := s.databaseStatus.Load(); current == nil || current.Severity == finding.SeverityNotice {
		s.reportUnapplied(finding.SeverityNotice, "xpd is repeating the erasures that a restore or a forced failover has undone")
	}
	if err := s.o.Database.Apply(ctx, missing); err != nil {
		s.reportUnapplied(finding.SeverityCritical, fmt.Sprintf("cannot repeat the erasures that a restore or a forced failover has undone: %.300s", err))
		return 0, err
	}
	s.o.Logger.InfoContext(ctx, "repeated the erasures that the database lacked", "ids", len(missing.Times))
	return max(stored.latest(), missing.latest()), nil
}

func (s *Syncer) followRepository(ctx context.Context, i int) {
	repository, state := s.o.Repositories[i], &s.repositoryStatus[i]
	var synced syncPoint
	var last time.Time
	poll.PaceOf(ctx).Every(ctx, checkInterval, 0, func(ctx context.Context) {
		point := syncPoint{repository.Name(), s.file.version.Load()}
		if point.other == "" {
			synced = syncPoint{}
			state.Store(nil)
			return
		}
		if age := time.Since(last); age < uploadInterval || point == synced && age < verifyInterval {
			return
		}
		known := s.file.snapshot()
		found, err := repository.Merge(ctx, known)
		s.Record(found)
		if synced, last = point, time.Now(); err != nil {
			synced = syncPoint{}
		}
		if !known.IsEmpty() && ctx.Err() == nil {
			s.reportCopy(state, "the backup repository "+point.other, err)
		}
	})
}
