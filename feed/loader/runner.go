package loader

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/source"
	"github.com/xpd-platform/xpd/internal/task"
)

// Source lists and fetches a feed's files. *source.Source implements it.
type Source interface {
	List(ctx context.Context) ([]source.File, error)
	Fetch(ctx context.Context, f source.File) (*source.Copy, error)
	Close()
}

// Options configures a Runner. All fields except PartLines and TempDir are required.
type Options struct {
	Store Store
	Rows  pgstore.Feeding // Rows stores events, assignments and attributes.
	Here  func() bool     // Here reports whether this node hosts the primary.
	Tick  time.Duration   // Tick is the interval at which the Runner checks for feeds that are due.
	// Open opens a feed's source. It receives the options of the feed and the run, and adds the host's options, such as
	// credentials.
	Open func(source.Options) (Source, error)
	// Connect opens a session on the primary as a role that has no password. An empty role means a superuser.
	Connect   func(ctx context.Context, role string) (*pgx.Conn, error)
	PartLines int    // PartLines is the number of lines that one transaction stores. The default is 5,000.
	TempDir   string // TempDir is the directory for unpacked files and sorted orders. The default is the system's.

	Logger   *slog.Logger
	Registry prometheus.Registerer
}

// A part of this size blocks other writes to its units for about 0.1 s.
const defaultPartLines = 5000

// maxConcurrentRuns limits the number of feeds that run at the same time.
const maxConcurrentRuns = 4

// Runner runs the feeds that are due.
type Runner struct {
	o     Options
	last  atomic.Pointer[[]entry] // the feeds as of the latest step; empty while another node runs the feeds
	feeds map[int32]*knownFeed
	runs  task.Workers[int32, *run]
}

// knownFeed is what a node remembers between the runs of a feed, until the feed's definition changes.
type knownFeed struct {
	*definition

	observations fileObservations
}

// New returns a Runner without touching the database.
func New(o Options) *Runner {
	if o.PartLines == 0 {
		o.PartLines = defaultPartLines
	}
	r := &Runner{o: o, feeds: map[int32]*knownFeed{}}
	r.last.Store(new([]entry))
	o.Registry.MustRegister(newMetrics(r))
	return r
}

// Task returns the background task that runs the feeds.
func (r *Runner) Task() task.Task {
	return task.Task{Name: "feeds", Interval: r.o.Tick, PauseFactor: 1, Step: r.step, Stop: r.stop, Findings: r.listFindings}
}

// Run runs the task by itself until ctx ends.
func (r *Runner) Run(ctx context.Context) error { return task.Run(ctx, r.Task(), r.o.Here, r.o.Logger) }

// step reads the feeds and updates the runs. A run stores its own errors in the feed's state.
func (r *Runner) step(ctx context.Context) error {
	r.runs.RemoveFinished() // This comes first, so that the query sees the outcome of every removed run.
	rows, err := queryRows[feedRow](ctx, r.o.Store.DB, `SELECT id, name, text, state FROM feed ORDER BY name`)
	if err == nil {
		r.syncRuns(ctx, rows)
	}
	return err
}

func (r *Runner) stop() {
	r.runs.StopAll()
	clear(r.feeds)
	r.last.Store(new([]entry))
}

// syncRuns stops the runs of feeds that were paused, changed or removed, and starts the runs that are due.
func (r *Runner) syncRuns(ctx context.Context, rows []feedRow) {
	now, previous := r.o.Store.Now(), r.feeds
	r.feeds = make(map[int32]*knownFeed, len(rows))
	entries := make([]entry, len(rows))
	for i, row := range rows {
		known := previous[row.ID]
		if known == nil || known.Text != row.Text {
			known = &knownFeed{parseDefinition(row.Name, row.Text, now), fileObservations{}}
		}
		r.feeds[row.ID], entries[i] = known, entry{row.ID, known.definition, row.State}
	}
	r.runs.StopUnless(func(active *run) bool {
		return slices.ContainsFunc(entries, func(e entry) bool { return e.definition == active.definition && !e.Paused })
	})
	r.last.Store(&entries)
	for _, e := range slices.SortedStableFunc(slices.Values(entries), func(a, b entry) int { return a.Next.Compare(b.Next) }) {
		if _, running := r.runs.Get(e.id); !running && r.runs.Len() < maxConcurrentRuns && e.isDue(now) {
			next := &run{o: r.o, definition: e.definition, id: e.id, initial: e.state, observations: r.feeds[e.id].observations}
			r.runs.Start(ctx, e.id, next, next.execute)
		}
	}
}

// fileObservations records, by file name, when each file that may still be growing was first seen with its current
// stamp (source.File.Stamp), which is a change indicator such as an ETag.
type fileObservations map[string]fileObservation

type fileObservation struct {
	stamp string
	since time.Time
}

// isStable reports whether a file has been unchanged for the period settle (the setting from.settle). It accepts either
// the file's modification time or this host's own observation, because the source's clock may be ahead.
func (s fileObservations) isStable(f source.File, settle *feed.Span, now time.Time) bool {
	if settle == nil || *settle == 0 {
		return true
	}
	if s[f.Name].stamp != f.Stamp {
		s[f.Name] = fileObservation{f.Stamp, now}
	}
	if max(now.Sub(f.Modified), now.Sub(s[f.Name].since)) < time.Duration(*settle) {
		return false
	}
	delete(s, f.Name)
	return true
}
