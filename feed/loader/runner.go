package loader

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/source"
	"github.com/xpd-platform/xpd/internal/poll"
)

// Source is what a run reads, as a *source.Source is.
type Source interface {
	List(ctx context.Context) ([]source.File, error)
	Fetch(ctx context.Context, f source.File) (*source.Copy, error)
	Close()
}

// Options is what a Runner is made of. All are required but PartLines.
type Options struct {
	Store Store
	Rows  pgstore.Feeding
	Here  func() bool // this node runs the feeds
	Tick  time.Duration
	// Open is given what the feed and its run know, and adds what the host does.
	Open func(source.Options) (Source, error)
	// Connect opens a session on the primary as a role that has no password; as a superuser for "".
	Connect   func(ctx context.Context, role string) (*pgx.Conn, error)
	PartLines int

	Logger   *slog.Logger
	Registry prometheus.Registerer
}

// atOnce bounds the feeds that run at the same time.
const atOnce = 4

// Runner runs the feeds that are due.
type Runner struct {
	o       Options
	last    atomic.Pointer[[]entry] // none while another node does the work
	workers map[int32]*worker
}

// worker is what a node remembers of one file of a feed.
type worker struct {
	*parsed

	seen sightings
	stop func()        // its run, and waits for that
	done chan struct{} // nil: it does not run
}

// New returns a Runner without touching the database.
func New(o Options) *Runner {
	if o.PartLines == 0 {
		o.PartLines = 5000 // whoever stores one of its units waits for about a tenth of a second
	}
	r := &Runner{o: o, workers: map[int32]*worker{}}
	r.last.Store(new([]entry))
	o.Registry.MustRegister(newFigures(r))
	return r
}

// Troubles names the feeds that somebody should see to, and why, on the node that runs them.
func (r *Runner) Troubles() []string {
	var all []string
	for _, e := range *r.last.Load() {
		if _, why := e.judge(r.o.Store.Now()); why != "" {
			all = append(all, fmt.Sprintf("%s (%s)", e.Name, why))
		}
	}
	return all
}

// Run works until ctx ends.
func (r *Runner) Run(ctx context.Context) error {
	defer r.follow(ctx, nil)
	failing := false
	poll.Every(ctx, r.o.Tick, 1, func(ctx context.Context) {
		if !r.o.Here() {
			r.follow(ctx, nil)
			return
		}
		for _, w := range r.workers { // first, so that what is read next has how their runs ended
			w.reap()
		}
		rows, err := collect[row](ctx, r.o.Store.DB, `SELECT id, name, text, state FROM feed ORDER BY name`)
		if err == nil {
			r.follow(ctx, rows)
		} else if !failing && ctx.Err() == nil {
			r.o.Logger.WarnContext(ctx, "feeds do not run now", "error", err)
		}
		failing = err != nil
	})
	return nil
}

func (w *worker) reap() {
	select {
	case <-w.done:
		w.stop()
	default:
	}
}

// follow has those of rows run that are due, and no other.
func (r *Runner) follow(ctx context.Context, rows []row) {
	running, now := 0, r.o.Store.Now()
	for id, w := range r.workers {
		i := slices.IndexFunc(rows, func(r row) bool { return r.ID == id && r.Text == w.Text })
		if w.done != nil && (i < 0 || rows[i].State.Paused) {
			w.stop()
		}
		if i < 0 {
			delete(r.workers, id)
		} else if w.done != nil {
			running++
		}
	}
	all := make([]entry, len(rows))
	for i, row := range rows {
		if r.workers[row.ID] == nil {
			r.workers[row.ID] = &worker{parsed: parse(row.Name, row.Text, now), seen: sightings{}}
		}
		all[i] = entry{row.ID, r.workers[row.ID].parsed, row.State}
	}
	r.last.Store(&all)
	for _, e := range slices.SortedStableFunc(slices.Values(all), func(a, b entry) int { return a.Next.Compare(b.Next) }) {
		if w := r.workers[e.id]; w.done == nil && running < atOnce && e.due(now) {
			running++
			w.start(ctx, &run{o: r.o, parsed: e.parsed, id: e.id, was: e.state, seen: w.seen})
		}
	}
}

func (w *worker) start(ctx context.Context, r *run) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	w.done, w.stop = done, func() {
		cancel()
		<-done
		w.done = nil
	}
	go func() {
		defer close(done)
		r.do(ctx)
	}()
}

// sightings say since when files that may still be written to have been as they are.
type sightings map[string]sighting

type sighting struct {
	stamp string
	since time.Time
}

// settled trusts a file's own time if that is old enough, and else this host's clock: the source's may be ahead.
func (s sightings) settled(f source.File, settle *feed.Span, now time.Time) bool {
	if settle == nil || *settle == 0 {
		return true
	}
	if s[f.Name].stamp != f.Stamp {
		s[f.Name] = sighting{f.Stamp, now}
	}
	if max(now.Sub(f.Modified), now.Sub(s[f.Name].since)) < time.Duration(*settle) {
		return false
	}
	delete(s, f.Name)
	return true
}
