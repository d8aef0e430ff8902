package loader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/convert"
	"github.com/xpd-platform/xpd/feed/source"
	"github.com/xpd-platform/xpd/feed/wire"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// run is one execution of a feed. It uses the definition and state that the feed had when the run began.
type run struct {
	*definition

	id           int32 // the feed's ID
	initial      state // the feed's state when the run began
	o            Options
	observations fileObservations // when each file that may still be growing was last seen to change
	converter    *convert.Converter
	prepared     bool   // the destination is ready for rows
	ordersSource string // the new value of state.OrdersSource, or ""

	until       time.Time       // the start of the run, which ends the time window of an HTTP source
	reloading   bool            // the run is reloading a past range of an HTTP source
	listed      map[string]bool // whether each file at the source was loaded before
	currentFile string          // name of the file being loaded
	waiting     int             // the number of files that were postponed because they may still be written to

	warnings    []string // problems with the source that do not fail the run; recordOutcome stores them
	mayLackRows bool     // the pages of an HTTP source could not be verified, so the next run requests the same time window
	unpublished bool     // the feed replaces its whole table (to.table.snapshot), and still waits for a complete export
}

// errSuperseded means that the feed was changed, paused or stopped, or that another run has taken over.
var errSuperseded = errors.New("the run was superseded by a change to the feed or by another run")

// stopError is a failure that retries cannot fix, so it stops the feed.
type stopError struct{ error }

// editState changes the feed's state in tx. It returns errSuperseded if the feed was changed, paused or removed.
func (r *run) editState(ctx context.Context, tx pgx.Tx, change func(*state) error) error {
	err := editFeed(ctx, tx, r.Name, func(current *feedRow) error {
		if current.ID != r.id || current.Text != r.Text || current.State.Paused {
			return errSuperseded
		}
		return change(&current.State)
	})
	if errors.Is(err, ErrNoFeed) {
		return errSuperseded
	}
	return err
}

// writeState is like editState, but opens its own transaction, in which change can also run statements.
func (r *run) writeState(ctx context.Context, change func(ctx context.Context, tx pgx.Tx, st *state) error) error {
	return pgtx.Write(ctx, r.o.Store.DB, func(ctx context.Context, tx pgx.Tx) error {
		return r.editState(ctx, tx, func(st *state) error { return change(ctx, tx, st) })
	})
}

// execute performs the run and records its outcome. An interrupted run remains in state.Running, so that the next runner
// continues it.
func (r *run) execute(ctx context.Context) {
	began := r.o.Store.Now().UTC()
	r.until = began.Truncate(time.Second)
	failure := r.writeState(ctx, func(_ context.Context, _ pgx.Tx, st *state) error {
		st.Running = cmp.Or(st.Running, &wire.FeedRun{Began: began})
		return nil
	})
	if failure == nil {
		failure = r.loadFeed(ctx)
	}
	// Here reports whether this node still hosts the primary.
	if ctx.Err() != nil || errors.Is(failure, errSuperseded) || failure != nil && !r.o.Here() {
		return
	}
	if failure != nil {
		r.o.Logger.WarnContext(ctx, "feed run failed; xpd feed list shows the reason", "feed", r.Name, "file", r.currentFile)
	}
	if len(r.warnings) > 0 && (r.initial.Last == nil || r.initial.Last.Warning == "") {
		r.o.Logger.WarnContext(ctx, "a feed has a warning about its source; xpd feed list shows the warning", "feed", r.Name)
	}
	if err := r.writeState(ctx, func(ctx context.Context, tx pgx.Tx, st *state) error { return r.recordOutcome(ctx, tx, st, failure) }); err != nil && ctx.Err() == nil {
		r.o.Logger.WarnContext(ctx, "failed to record the outcome of a feed run", "feed", r.Name, "error", err)
	}
}

// recordOutcome ends the run in st and deletes expired records. After a success, it advances st.Through, the time up to which the
// source has been fetched, and clears st.Again, the time range to reload. st.Asked and st.Answered count requested and finished runs.
func (r *run) recordOutcome(ctx context.Context, tx pgx.Tx, st *state, failure error) error {
	if st.Running == nil {
		return nil // An earlier attempt of this transaction has committed.
	}
	if failure != nil {
		text := cmp.Or(st.Stopped, sanitize(failure.Error()))
		if _, stop := errors.AsType[stopError](failure); stop {
			st.Stopped = text
		}
		failure = errors.New(text)
	} else if !r.mayLackRows {
		if st.Through = r.until; st.Again == r.initial.Again {
			st.Again = wire.FeedRange{}
		}
	}
	now := r.o.Store.Now().UTC()
	st.Running.File, st.Running.Waiting, st.Answered = r.currentFile, r.waiting, r.initial.Asked
	st.Running.Warning = sanitize(strings.Join(r.warnings, ". Also, "))
	if st.endRun(r.Feed, now, failure); st.Stopped != "" {
		st.Answered = st.Asked // Otherwise clients would wait forever for their requested runs.
	}
	var b pgx.Batch
	b.Queue(`DELETE FROM feed_reject WHERE feed = $1 AND at < $2`, r.id, now.Add(-retention))
	if r.From.IsIncremental() { // Old time windows and batches are never fetched again.
		b.Queue(`DELETE FROM feed_file WHERE feed = $1 AND began < $2`, r.id, now.Add(-retention))
	}
	return tx.SendBatch(ctx, &b).Close()
}

// loadFeed retries the queued rejected lines, reloads a requested time range, loads the new data, and runs the post-load SQL.
func (r *run) loadFeed(ctx context.Context) (err error) {
	defer func() { // A parser that panics on untrusted input must not crash the node.
		if cause := recover(); cause != nil {
			err = fmt.Errorf("internal error while reading the source: %v", cause)
		}
	}()
	if r.parseErr != nil {
		return fmt.Errorf("this node cannot parse the feed definition, possibly because a node with a newer xpd accepted the definition: %w", r.parseErr)
	}
	if r.converter, err = convert.Compile(r.Feed); err != nil {
		return err
	}
	r.converter.TempDir = r.o.TempDir
	defer r.converter.SetContext(ctx)()
	if err := r.retryRejects(ctx); err != nil {
		return err
	}
	if r.From.Kind() == feed.PostgreSQL {
		err = r.loadDatabase(ctx)
	} else {
		err = r.loadWindows(ctx)
	}
	if err != nil {
		return err
	}
	return r.runAfterSQL(ctx)
}

// loadDatabase loads the rows of a PostgreSQL source, or the sample files that replace the source in a test.
func (r *run) loadDatabase(ctx context.Context) error {
	from, err := r.o.Open(source.Options{Feed: r.Feed})
	if err != nil {
		return err
	}
	defer from.Close()
	if db, ok := from.(database); ok {
		return r.loadQuery(ctx, db)
	}
	return r.loadWindows(ctx)
}

// loadWindows reloads the requested time range of an HTTP source, and then loads the new files of any source.
func (r *run) loadWindows(ctx context.Context) error {
	if !r.initial.Again.From.IsZero() {
		if err := r.loadAll(ctx, r.initial.Again.From, cmp.Or(r.initial.Again.To, r.until), fmt.Sprint(" again, by request ", r.initial.Asked)); err != nil {
			return err
		}
	}
	since := r.From.Start
	if !r.initial.Through.IsZero() {
		since = r.initial.Through.Add(-time.Duration(r.From.Overlap))
	}
	return r.loadAll(ctx, since, r.until, "")
}

// loadAll loads the new and changed files in name order, and stops at the first failure. since and until are the time
// window of an HTTP source. A non-empty suffix marks a reload, and is appended to the stored file names to keep them distinct.
func (r *run) loadAll(ctx context.Context, since, until time.Time, suffix string) error {
	from, err := r.o.Open(source.Options{Feed: r.Feed, Since: since, Until: until, Count: r.converter.Count, Progress: r.recordPages(ctx)})
	if err != nil {
		return err
	}
	defer from.Close()
	listed, err := from.List(ctx)
	if err != nil {
		return err
	}
	for i := range listed {
		listed[i].Name += suffix
	}
	present := slices.Concat(listed, listUnmarked(from))
	pending, err := r.findUnloaded(ctx, present)
	if err != nil {
		return err
	}
	r.reloading, r.listed = suffix != "", make(map[string]bool, len(present))
	for _, f := range present {
		_, isPending := pending[f.Name]
		r.listed[f.Name] = !isPending
	}
	r.warnOfUnmarked(listUnmarked(from), pending)
	if err := r.loadFiles(ctx, from, listed, pending); err != nil {
		return err
	}
	if r.currentFile = ""; r.To.IsSnapshot() {
		return r.publishSnapshot(ctx, from, listed)
	}
	return r.warnOfMissing(ctx, present)
}

// loadFiles loads the listed files that have an entry in pending, which holds their stored records. It postpones files
// that may still be written to, and counts them in r.waiting.
func (r *run) loadFiles(ctx context.Context, from Source, listed []source.File, pending map[string]file) (err error) {
	for _, f := range listed {
		previous, isPending := pending[f.Name]
		if !isPending {
			continue
		}
		r.currentFile, err = f.Name, source.ErrMoving // ErrMoving means that the file may still be written to.
		if r.observations.isStable(f, r.From.Settle, r.o.Store.Now()) {
			err = r.loadFile(ctx, from, f, previous)
		}
		switch {
		case errors.Is(err, source.ErrMoving):
			r.waiting++
		case err != nil && r.From.Kind() == feed.HTTP:
			return err
		case err != nil:
			return fmt.Errorf("%s: %w", f.Name, err)
		}
	}
	return nil
}
