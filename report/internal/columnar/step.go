package columnar

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/engine"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/throttle"
)

// ErrBehind means that the copy cannot serve a report yet, but is expected to catch up.
var ErrBehind = errors.New("the columnar copy is not up to date")

// follower updates the copy during the life of one engine process.
type follower struct {
	Options

	status  *status
	process *engine.Process
	fail    context.CancelCauseFunc // ends the process, with the reason
	turn    chan struct{}           // a mutex for steps, which a caller can stop waiting for
	readers atomic.Int32            // the number of reports that use the process
	reads   atomic.Int64            // the number of reports that have started
	pacer   *pacer

	confirming atomic.Int32 // the number of statements of confirm that wait in PostgreSQL
}

// lock waits until no other step runs. A step must take its PostgreSQL snapshot after the lock, so that snapshots never go
// back in time. unlock may be called more than once.
func (f *follower) lock(ctx context.Context) (unlock func(), err error) {
	select {
	case f.turn <- struct{}{}:
		return sync.OnceFunc(func() { <-f.turn }), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// begin starts a transaction in a new session, and reads the copy's position. The caller must close the session.
func (f *follower) begin(ctx context.Context) (s *engine.Session, p position, err error) {
	if s, err = f.process.Connect(ctx); err != nil {
		return nil, p, err
	}
	if err = s.Exec(ctx, `CREATE TABLE IF NOT EXISTS copy_position (state VARCHAR); BEGIN`); err == nil {
		p, err = loadPosition(ctx, s)
	}
	if err != nil {
		s.Close()
	}
	return s, p, err
}

// commit ends the step from the position p to next.
func (f *follower) commit(ctx context.Context, s *engine.Session, p, next position, o observation) error {
	if err := f.confirm(ctx, p, o); err != nil {
		return err
	}
	next.Step, next.Relations = next.Step+1, o.relations
	return throttle.YieldDuring(ctx, func() error { return s.Exec(ctx, next.saveSQL("copy_position")+`COMMIT`) })
}

// step does the next piece of work: it creates the copy, continues the backfill, or applies changes.
func (f *follower) step(ctx context.Context) (done batch, err error) {
	unlock, err := f.lock(ctx)
	if err != nil {
		return done, err
	}
	defer unlock()
	if f.status.get().Stage != "" {
		if isBuilt, err := f.build(ctx); err != nil || !isBuilt {
			return done, err
		}
	}
	err = pgtx.ReadSnapshot(ctx, f.DB, func(ctx context.Context, tx pgx.Tx) (err error) {
		done, err = f.applyChanges(ctx, tx, false)
		return err
	})
	return done, err
}

// build runs one step of the first build, unless the build is complete.
func (f *follower) build(ctx context.Context) (isBuilt bool, err error) {
	s, p, err := f.begin(ctx)
	if err != nil {
		return false, err
	}
	defer s.Close()
	if p.ID != "" && len(p.Backfill) == 0 {
		return true, nil
	}
	if p.ID == "" {
		if p.ID, err = f.create(ctx, s); err != nil {
			return false, err
		}
	}
	var o observation
	err = pgtx.ReadSnapshot(ctx, f.DB, func(ctx context.Context, tx pgx.Tx) (err error) {
		if o, err = observe(ctx, tx, f.Node, p); err == nil && p.Step == 0 {
			p, err = planBackfill(ctx, tx, p.ID, o)
		}
		return err
	})
	if err != nil {
		return false, err
	}
	next, err := f.backfill(ctx, s, p)
	if err != nil {
		return false, err
	}
	if err := f.commit(ctx, s, p, next, o); err != nil {
		return false, err
	}
	if p.Step == 0 {
		f.status.builds.Add(1)
	}
	return false, nil
}

// create creates the tables of a new copy, and registers the copy.
func (f *follower) create(ctx context.Context, s *engine.Session) (id string, err error) {
	for _, t := range tables() {
		for _, name := range t.targets() {
			if err := s.Exec(ctx, `CREATE TABLE `+name+definitionsSQL(t.columns)); err != nil {
				return "", err
			}
		}
	}
	return register(ctx, f.DB, f.Node)
}

// applyChanges applies one batch of the changes that tx sees. If onlyExact is set and one batch is not enough, it applies nothing
// and returns ErrBehind. tx must be a repeatable-read transaction on the primary, because pg_current_snapshot omits the
// running transactions on a standby.
func (f *follower) applyChanges(ctx context.Context, tx pgx.Tx, onlyExact bool) (b batch, err error) {
	s, p, err := f.begin(ctx)
	if err != nil {
		return b, err
	}
	defer s.Close()
	o, err := observe(ctx, tx, f.Node, p)
	if err != nil {
		return b, err
	}
	if len(p.Backfill) > 0 {
		f.status.setBehind(stageBuilding, 0)
		return b, ErrBehind
	}
	if b, err = readBatch(ctx, tx, p, o.snapshot, f.StepRows); err != nil {
		return b, err
	}
	if !b.isExact {
		if f.status.setBehind(stageCatchingUp, 0); onlyExact {
			return b, ErrBehind
		}
	}
	for _, c := range b.tables {
		if err := c.apply(ctx, tx, s); err != nil {
			return b, err
		}
	}
	hasChanges := b.keys > 0 || !slices.EqualFunc(p.Relations, o.relations, relation.isSame)
	if hasChanges || !b.isExact || p.Ahead || o.isRowStale && !onlyExact {
		err = f.commit(ctx, s, p, b.next, o)
	}
	if err == nil && b.isExact {
		f.status.setReady()
	}
	return b, err
}

// Snapshot calls use in a repeatable-read transaction on the primary. It may call use only once.
type Snapshot func(use func(tx pgx.Tx) error) error

// Read calls read with a session in which the copy equals the transaction that snapshot starts. If the copy cannot serve the
// read, the error is ErrBehind or an *engine.Error. While read runs, mayPause says whether the throttle may pause the engine.
func (c *Copy) Read(ctx context.Context, snapshot Snapshot, mayPause func() bool, read func(*engine.Session) error) error {
	f := c.follower.Load()
	if f == nil || !c.Status().IsReady() {
		return ErrBehind
	}
	f.pacer.add(1, 0)
	defer f.pacer.add(-1, 0)
	unlock, err := f.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	f.reads.Add(1)
	f.readers.Add(1)
	defer f.readers.Add(-1)
	err = snapshot(func(tx pgx.Tx) error {
		if _, err := f.applyChanges(ctx, tx, true); err != nil {
			return err
		}
		s, _, err := f.begin(ctx)
		if err != nil {
			return err
		}
		defer s.Close()
		unlock()
		return f.pacer.run(mayPause, func() error { return read(s) })
	})
	if requiresRebuild(err) {
		f.fail(err)
		return ErrBehind
	}
	return err
}

// requiresRebuild reports whether err shows that the copy is damaged or obsolete.
func requiresRebuild(err error) bool {
	failure, ok := errors.AsType[*engine.Error](err)
	return ok && failure.IsDamage() || errors.Is(err, errObsolete)
}
