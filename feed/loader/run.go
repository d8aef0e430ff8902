package loader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/convert"
	"github.com/xpd-platform/xpd/feed/source"
)

// run is one of a feed, as that stood when it began.
type run struct {
	*parsed

	id        int32
	was       state
	o         Options
	seen      sightings
	converter *convert.Converter
	prepared  bool // where its rows go

	until   time.Time
	again   bool            // it asks HTTP for a range of the past
	listed  map[string]bool // whether each file at the source was loaded before
	at      string          // the file
	waiting int
}

// errOvertaken says that somebody has changed, paused or stopped the feed, or runs it elsewhere.
var errOvertaken = errors.New("the run is no longer wanted")

// stopError is a failure that no retry mends.
type stopError struct{ error }

// edit changes the state of the feed that this run is of.
func (r *run) edit(ctx context.Context, tx pgx.Tx, change func(*state) error) error {
	err := edit(ctx, tx, r.Name, func(now *row) error {
		if now.ID != r.id || now.Text != r.Text || now.State.Paused {
			return errOvertaken
		}
		return change(&now.State)
	})
	if errors.Is(err, ErrNoFeed) {
		return errOvertaken
	}
	return err
}

func (r *run) change(ctx context.Context, change func(ctx context.Context, tx pgx.Tx, st *state) error) error {
	return r.o.Store.transact(ctx, func(ctx context.Context, tx pgx.Tx) error {
		return r.edit(ctx, tx, func(st *state) error { return change(ctx, tx, st) })
	})
}

// do leaves a run open that is cut off, and whoever comes next goes on with it.
func (r *run) do(ctx context.Context) {
	began := r.o.Store.Now().UTC()
	r.until = began.Truncate(time.Second)
	failure := r.change(ctx, func(_ context.Context, _ pgx.Tx, st *state) error {
		st.Running = cmp.Or(st.Running, &client.FeedRun{Began: began})
		return nil
	})
	if failure == nil {
		failure = r.work(ctx)
	}
	if ctx.Err() != nil || errors.Is(failure, errOvertaken) || failure != nil && !r.o.Here() {
		return
	}
	if failure != nil {
		r.o.Logger.WarnContext(ctx, "a feed has failed; xpd feed list says why", "feed", r.Name, "file", r.at)
	}
	if err := r.change(ctx, func(ctx context.Context, tx pgx.Tx, st *state) error { return r.close(ctx, tx, st, failure) }); err != nil && ctx.Err() == nil {
		r.o.Logger.WarnContext(ctx, "the end of a feed's run is not noted", "feed", r.Name, "error", err)
	}
}

func (r *run) close(ctx context.Context, tx pgx.Tx, st *state, failure error) error {
	if st.Running == nil {
		return nil // an earlier try has
	}
	if failure != nil {
		text := cmp.Or(st.Stopped, clean(failure.Error()))
		if _, stop := errors.AsType[stopError](failure); stop {
			st.Stopped = text
		}
		failure = errors.New(text)
	} else if st.Through = r.until; st.Again == r.was.Again {
		st.Again = client.FeedRange{}
	}
	now := r.o.Store.Now().UTC()
	st.Running.File, st.Running.Waiting, st.Answered = r.at, r.waiting, r.was.Asked
	if st.end(r.Feed, now, failure); st.Stopped != "" {
		st.Answered = st.Asked // or they would wait for ever
	}
	var b pgx.Batch
	b.Queue(`DELETE FROM feed_reject WHERE feed = $1 AND at < $2`, r.id, now.Add(-keptFor))
	if r.From.Uses("since") { // nobody asks for these again
		b.Queue(`DELETE FROM feed_file WHERE feed = $1 AND began < $2`, r.id, now.Add(-keptFor))
	}
	return tx.SendBatch(ctx, &b).Close()
}

func (r *run) work(ctx context.Context) (err error) {
	defer func() { // libraries read what others have written, and the node has more to do than this
		if cause := recover(); cause != nil {
			err = fmt.Errorf("reading has failed in an unforeseen way: %v", cause)
		}
	}()
	if r.mistake != nil {
		return fmt.Errorf("this node does not understand its file, perhaps as it is older than the one that took it: %w", r.mistake)
	}
	if r.converter, err = convert.Compile(r.Feed); err != nil {
		return err
	}
	if err := r.takeBack(ctx); err != nil {
		return err
	}
	if !r.was.Again.From.IsZero() {
		if err := r.loadAll(ctx, r.was.Again.From, cmp.Or(r.was.Again.To, r.until), fmt.Sprint(" again, by request ", r.was.Asked)); err != nil {
			return err
		}
	}
	since := r.From.Start
	if !r.was.Through.IsZero() {
		since = r.was.Through.Add(-time.Duration(r.From.Overlap))
	}
	if err := r.loadAll(ctx, since, r.until, ""); err != nil {
		return err
	}
	r.at = ""
	return r.after(ctx)
}

// loadAll loads what is new or changed, in the order of the names, and none after one that fails.
func (r *run) loadAll(ctx context.Context, since, until time.Time, suffix string) error {
	from, err := r.o.Open(source.Options{Feed: r.Feed, Since: since, Until: until, Count: r.converter.Count})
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
	known, err := r.unsettledOf(ctx, listed)
	if err != nil {
		return err
	}
	r.again, r.listed = suffix != "", make(map[string]bool, len(listed))
	for _, f := range listed {
		_, toDo := known[f.Name]
		r.listed[f.Name] = !toDo
	}
	for _, f := range listed {
		was, toDo := known[f.Name]
		if !toDo {
			continue
		}
		r.at, err = f.Name, source.ErrMoving
		if r.seen.settled(f, r.From.Settle, r.o.Store.Now()) {
			err = r.load(ctx, from, f, was)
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
