package pgstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/poll"
)

const (
	pollInterval   = 500 * time.Millisecond // bounds how late a change is seen if its notification is lost
	listenInterval = time.Second            // between two tries to listen; a new primary has more urgent things to do
)

// definitions returns the snapshot to answer from, and loads the first one if
// nobody has yet.
func (s *Store) definitions(ctx context.Context) (*experiment.Snapshot, error) {
	if snap := s.snapshot.Load(); snap != nil {
		return snap, nil
	}
	return s.refresh(ctx, 0)
}

// UnitTypes returns the types of units that layers divide, as this node last heard of them.
func (s *Store) UnitTypes() []string {
	if snap := s.snapshot.Load(); snap != nil {
		return snap.UnitTypes()
	}
	return nil
}

// refresh replaces the snapshot if it still is at the version that the caller
// found to be out of date. Of many callers one loads, the others wait for it.
func (s *Store) refresh(ctx context.Context, outdated int64) (*experiment.Snapshot, error) {
	if err := s.loading.take(ctx); err != nil {
		return nil, err
	}
	defer s.loading.end()
	if snap := s.snapshot.Load(); snap != nil && snap.Version() != outdated {
		return snap, nil
	}
	return s.reload(ctx)
}

// reach returns once the snapshot includes the change that made version. It does not ask
// which is greater: a node may know a version that was lost with its primary.
func (s *Store) reach(ctx context.Context, version int64) error {
	if err := s.loading.take(ctx); err != nil {
		return err
	}
	defer s.loading.end()
	if snap := s.snapshot.Load(); snap != nil && snap.Version() == version {
		return nil
	}
	_, err := s.reload(ctx)
	return err
}

// reload replaces the snapshot. It is the caller's turn to load.
func (s *Store) reload(ctx context.Context) (*experiment.Snapshot, error) {
	snap, err := s.load(ctx)
	if err != nil {
		return nil, err
	}
	now := s.now()
	s.checked.Store(&now)
	s.metrics.experiments.follow(snap.Running())
	s.snapshot.Store(snap)
	return snap, nil
}

// snapshotAge returns for how many seconds the snapshot has not been checked.
func (s *Store) snapshotAge() float64 {
	if at := s.checked.Load(); at != nil {
		return s.now().Sub(*at).Seconds()
	}
	return -1
}

// load reads the definitions as they are at one moment.
func (s *Store) load(ctx context.Context) (*experiment.Snapshot, error) {
	var d experiment.Definitions
	err := s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		oneMoment := pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly}
		return pgx.BeginTxFunc(ctx, c, oneMoment, func(tx pgx.Tx) error {
			var version int64
			if err := tx.QueryRow(ctx, versionSQL).Scan(&version); err != nil {
				return err
			}
			var err error
			d, err = readDefinitions(ctx, tx)
			d.Version = version
			return err
		})
	})
	var snap *experiment.Snapshot
	if err == nil {
		snap, err = s.compiler.snapshot(d)
	}
	if err != nil {
		return nil, fmt.Errorf("load definitions: %w", err)
	}
	return snap, nil
}

const versionSQL = `SELECT version FROM definitions`

func readDefinitions(ctx context.Context, tx pgx.Tx) (d experiment.Definitions, err error) {
	if d.Layers, err = readLayers(ctx, tx); err != nil {
		return d, err
	}
	if d.Domains, err = readDomains(ctx, tx); err != nil {
		return d, err
	}
	if d.Segments, err = readSegments(ctx, tx); err != nil {
		return d, err
	}
	if err := tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM forced), EXISTS (SELECT FROM alias)`).Scan(&d.Trying, &d.Aliased); err != nil {
		return d, err
	}
	d.Experiments, err = readExperiments(ctx, tx, "")
	return d, err
}

// follow keeps the snapshot current until ctx ends: at once when the primary
// notifies, else within pollInterval.
func (s *Store) follow(ctx context.Context) error {
	notified := make(chan struct{}, 1)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		s.listenUntil(ctx, notified)
	}()
	defer func() { <-stopped }()
	failing := false
	for {
		err := s.check(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && !failing:
			s.log.WarnContext(ctx, "definitions cannot be checked", "error", err)
		case err == nil && failing:
			s.log.InfoContext(ctx, "definitions are followed again")
		}
		failing = err != nil
		select {
		case <-ctx.Done():
			return nil
		case <-notified:
		case <-poll.Tick(pollInterval):
		}
	}
}

// check loads the definitions if they have another version than the snapshot, and forgets
// people who got another id.
func (s *Store) check(ctx context.Context) error {
	snap, err := s.definitions(ctx)
	if err != nil {
		return err
	}
	var version int64
	err = s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return c.QueryRow(ctx, versionSQL).Scan(&version)
	})
	if err != nil {
		return fmt.Errorf("read the version of definitions: %w", err)
	}
	if version != snap.Version() {
		if snap, err = s.refresh(ctx, snap.Version()); err != nil {
			return err
		}
	}
	if snap.Aliased() {
		if err := s.people.check(ctx); err != nil {
			return err
		}
	}
	if version != snap.Version() {
		return nil // it may have changed again
	}
	now := s.now()
	s.checked.Store(&now)
	return s.invalidateAfterLoads(ctx)
}

// listenUntil pokes notified for every change that the primary announces, and
// connects again when the connection is lost, until ctx ends.
func (s *Store) listenUntil(ctx context.Context, notified chan<- struct{}) {
	for ctx.Err() == nil {
		err := s.listenOnce(ctx, notified)
		if ctx.Err() != nil {
			return
		}
		s.log.DebugContext(ctx, "lost the notifications of definitions", "error", err)
		select {
		case <-ctx.Done():
		case <-time.After(listenInterval):
		}
	}
}

func (s *Store) listenOnce(ctx context.Context, notified chan<- struct{}) (err error) {
	conn, err := s.listen(ctx)
	if err != nil {
		return err
	}
	defer func() {
		bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		err = errors.Join(err, conn.Close(bounded))
	}()
	if _, err := conn.Exec(ctx, listenSQL); err != nil {
		return err
	}
	for {
		select { // also once at the start: what changed before LISTEN was not announced
		case notified <- struct{}{}:
		default:
		}
		if _, err := conn.WaitForNotification(ctx); err != nil {
			return err
		}
	}
}
