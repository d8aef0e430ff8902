package pgstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/flagstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/poll"
)

const (
	pollInterval   = 500 * time.Millisecond // limits the delay of a change whose notification is lost
	listenInterval = time.Second            // the delay before reconnecting, which limits the load on a newly promoted primary
)

// Definitions returns the snapshot of the layers, domains, segments and experiments from which the store currently serves
// requests. It loads the first snapshot if necessary.
func (s *Store) Definitions(ctx context.Context) (*experiment.Snapshot, error) {
	if snap := s.snapshot.Load(); snap != nil {
		return snap, nil
	}
	return s.refresh(ctx, 0)
}

// UnitTypes returns the unit types of all layers in this node's current snapshot.
func (s *Store) UnitTypes() []string {
	if snap := s.snapshot.Load(); snap != nil {
		return snap.UnitTypes()
	}
	return nil
}

// refresh reloads the snapshot if it still has the version that the caller found outdated. Concurrent callers share one
// load. Versions start at 1, so with outdated = 0, refresh loads a snapshot only if the store has none yet.
func (s *Store) refresh(ctx context.Context, outdated int64) (*experiment.Snapshot, error) {
	if err := s.loading.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer s.loading.Release(1)
	if snap := s.snapshot.Load(); snap != nil && snap.Version() != outdated {
		return snap, nil
	}
	return s.reload(ctx)
}

// loadLatest returns a snapshot that includes every change that was committed before the call.
func (s *Store) loadLatest(ctx context.Context) (*experiment.Snapshot, error) {
	version, err := s.readVersion(ctx)
	if err != nil {
		return nil, err
	}
	return s.awaitVersion(ctx, version)
}

func (s *Store) readVersion(ctx context.Context) (version int64, err error) {
	err = s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return c.QueryRow(ctx, versionSQL).Scan(&version)
	})
	if err != nil {
		return 0, fmt.Errorf("read the version of the experiment definitions: %w", err)
	}
	return version, nil
}

// awaitVersion returns a snapshot that includes the change that created version. It reloads even a snapshot with a
// higher version, because that version may have been lost in a failover.
func (s *Store) awaitVersion(ctx context.Context, version int64) (*experiment.Snapshot, error) {
	if err := s.loading.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer s.loading.Release(1)
	if snap := s.snapshot.Load(); snap != nil && snap.Version() == version {
		return snap, nil
	}
	return s.reload(ctx)
}

// reload replaces the snapshot. The caller must hold s.loading.
func (s *Store) reload(ctx context.Context) (*experiment.Snapshot, error) {
	snap, err := s.loadSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	now := s.now()
	s.checked.Store(&now)
	s.metrics.experiments.syncSeries(snap.Running())
	s.snapshot.Store(snap)
	select {
	case s.reloaded <- struct{}{}:
	default:
	}
	return snap, nil
}

// snapshotAge returns the seconds since the snapshot was last known to be current, or -1 before the first load.
func (s *Store) snapshotAge() float64 {
	if at := s.checked.Load(); at != nil {
		return s.now().Sub(*at).Seconds()
	}
	return -1
}

// loadSnapshot reads a consistent view of the definitions.
func (s *Store) loadSnapshot(ctx context.Context) (*experiment.Snapshot, error) {
	var d experiment.Definitions
	err := pgtx.ReadSnapshot(ctx, s.db, func(ctx context.Context, tx pgx.Tx) error {
		var version int64
		if err := tx.QueryRow(ctx, versionSQL).Scan(&version); err != nil {
			return err
		}
		var err error
		d, err = readDefinitions(ctx, tx)
		d.Version = version
		return err
	})
	var snap *experiment.Snapshot
	if err == nil {
		snap, err = s.compiler.snapshot(d)
	}
	if err != nil {
		return nil, fmt.Errorf("load the experiment definitions: %w", err)
	}
	d.Compile = s.compiler.rule
	s.loaded.Store(&d)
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
	if d.Flags, err = flagstore.ReadAll(ctx, tx); err != nil {
		return d, err
	}
	if err := tx.QueryRow(ctx, tables.AttributeNamesSQL).Scan(&d.StoredNames); err != nil {
		return d, err
	}
	// Trying means that at least one tester exists, and Aliased means that at least one pair of IDs has been merged.
	if err := tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM forced), EXISTS (SELECT FROM alias)`).Scan(&d.Trying, &d.Aliased); err != nil {
		return d, err
	}
	if err := tx.QueryRow(ctx, `SELECT epoch FROM erasure_state`).Scan(&d.ExposureEpoch); err != nil {
		return d, err
	}
	d.Experiments, err = readExperiments(ctx, tx, "")
	return d, err
}

// followDefinitions keeps the snapshot current until ctx ends. It reacts immediately to a notification from the
// primary, and otherwise within pollInterval.
func (s *Store) followDefinitions(ctx context.Context) error {
	notified := make(chan struct{}, 1)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		panics.Loop(ctx, "the listener for definitions", func(ctx context.Context) { s.listenUntil(ctx, notified) })
	}()
	defer func() { <-stopped }()
	failing := false
	for {
		err := panics.Catch(ctx, "the refresh of definitions", func() error { return s.pollChanges(ctx) })
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && !failing:
			s.log.WarnContext(ctx, "cannot check the experiment definitions for changes; retrying", "error", err)
		case err == nil && failing:
			s.log.InfoContext(ctx, "checking the experiment definitions for changes works again")
		}
		failing = err != nil
		select {
		case <-ctx.Done():
			return nil
		case <-notified:
		case <-poll.PaceOf(ctx).Tick(pollInterval):
		}
	}
}

// pollChanges reloads the definitions if their version has changed, and invalidates the cached units that were merged
// with another ID. It also invalidates the unit caches after an import whose last part never arrived.
func (s *Store) pollChanges(ctx context.Context) error {
	snap, err := s.Definitions(ctx)
	if err != nil {
		return err
	}
	version, err := s.readVersion(ctx)
	if err != nil {
		return err
	}
	if version != snap.Version() {
		if snap, err = s.refresh(ctx, snap.Version()); err != nil {
			return err
		}
	}
	if snap.Aliased() {
		if err := s.aliasFollower.poll(ctx); err != nil {
			return err
		}
	}
	if version != snap.Version() {
		return nil // Leave s.checked alone, because the definitions may have changed again since the reload.
	}
	now := s.now()
	s.checked.Store(&now)
	return s.imports.InvalidateStaleCaches(ctx)
}

// listenUntil signals notified for every notification from the primary until ctx ends. It reconnects when the
// connection is lost.
func (s *Store) listenUntil(ctx context.Context, notified chan<- struct{}) {
	for ctx.Err() == nil {
		err := s.listenOnce(ctx, notified)
		if ctx.Err() != nil {
			return
		}
		s.log.DebugContext(ctx, "lost the connection that listens for changes of the experiment definitions; reconnecting", "error", err)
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
		select { // Also signal once at the start, because changes before LISTEN were not announced.
		case notified <- struct{}{}:
		default:
		}
		if _, err := conn.WaitForNotification(ctx); err != nil {
			return err
		}
	}
}
