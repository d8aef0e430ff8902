// Package trial tests a feed (a scheduled import) by running it as a cluster would, on sample files and a temporary database.
package trial

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/client/pgtest"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/loader"
	"github.com/xpd-platform/xpd/feed/source"
	"github.com/xpd-platform/xpd/feed/wire"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/migrations"
)

// Result is the outcome of a feed test.
type Result struct {
	Run      wire.FeedRun      `json:"run"`
	Files    []wire.FeedFile   `json:"files"`
	Rows     [][]string        `json:"rows"`     // the column names, followed by the first rows
	Totals   []string          `json:"totals"`   // purchase totals by currency
	Rejects  []wire.FeedReject `json:"rejects"`  // the first rejected lines
	Failures []string          `json:"failures"` // the unmet expectations; empty if the test passed
}

// Run loads the files of f.Test in order, or runs the feed's query on the tables of f.Test.Source, and checks the test's expectations. The result includes at most the given
// number of rows.
func Run(ctx context.Context, f feed.Feed, rows int) (r Result, err error) {
	db, err := pgtest.Open(ctx, pgtest.Schema{})
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, db.Close()) }() //nolint:contextcheck // must also run after ctx has ended
	if err := migrations.Apply(ctx, db.Pool.Config().ConnConfig); err != nil {
		return r, err
	}
	var from loader.Source = samples(f.Test.Files)
	sourceDB := &sourceDatabase{}
	if f.Test.Source != "" {
		from = sourceDB
		defer func() { err = errors.Join(err, sourceDB.drop()) }() //nolint:contextcheck // must also run after ctx has ended
		if err := sourceDB.create(ctx, f); err != nil {
			return r, err
		}
	}
	store, o, err := newStoreAndOptions(db.Pool, from)
	if err != nil {
		return r, err
	}
	ctx, stop := context.WithCancel(ctx)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return store.Run(ctx) })
	g.Go(func() error { return loader.New(o).Run(ctx) })
	g.Go(func() error {
		defer stop()
		t := trial{feed: f, options: o, result: &r}
		if err := t.prepare(ctx, store); err != nil {
			return err
		}
		if err := t.load(ctx); err != nil {
			return err
		}
		return t.checkExpectations(ctx, rows)
	})
	err = g.Wait()
	return r, err
}

// newStoreAndOptions returns the experiment store, and the options of a loader that reads the source from and acts as the primary.
func newStoreAndOptions(pool *pgxpool.Pool, from loader.Source) (*pgstore.Store, loader.Options, error) {
	o := loader.Options{
		Store: loader.Store{DB: database{pool}, Now: time.Now}, Here: func() bool { return true }, Tick: 20 * time.Millisecond,
		Open: func(source.Options) (loader.Source, error) { return from, nil },
		Connect: func(ctx context.Context, role string) (*pgx.Conn, error) {
			c := pool.Config().ConnConfig
			c.User = cmp.Or(role, c.User)
			return pgx.ConnectConfig(ctx, c)
		},
		Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
	}
	store, err := pgstore.New(pgstore.Options{
		DB: o.Store.DB, ListenConn: func(ctx context.Context) (*pgx.Conn, error) { return o.Connect(ctx, "") }, Now: time.Now, Logger: o.Logger, Registry: o.Registry,
	})
	o.Rows = store.Feeding()
	return store, o, err
}

// database implements pgstore.DB on a single PostgreSQL server.
type database struct{ pool *pgxpool.Pool }

// Do implements pgstore.DB.
func (d database) Do(ctx context.Context, fn func(context.Context, *pgx.Conn) error) error {
	return d.Read(ctx, fn)
}

// Read implements pgstore.DB.
func (d database) Read(ctx context.Context, fn func(context.Context, *pgx.Conn) error) error {
	return d.pool.AcquireFunc(ctx, func(c *pgxpool.Conn) error { return fn(ctx, c.Conn()) })
}

// samples is a loader.Source that reads the listed local files.
type samples []string

// List implements loader.Source.
func (s samples) List(context.Context) ([]source.File, error) {
	files := make([]source.File, len(s))
	for i, name := range s {
		files[i] = source.File{Name: name, Stamp: "sample", Modified: time.Now().Add(-48 * time.Hour).Truncate(24 * time.Hour)}
	}
	return files, nil
}

// Fetch implements loader.Source.
func (samples) Fetch(_ context.Context, f source.File) (*source.Copy, error) {
	in, err := os.Open(filepath.Clean(f.Name))
	if err != nil {
		return nil, err
	}
	defer in.Close()
	c, err := source.NewCopy("")
	if err != nil {
		return nil, err
	}
	if err := c.Add(in); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// Close implements loader.Source.
func (samples) Close() {}

// trial is one execution of a feed test.
type trial struct {
	feed    feed.Feed
	options loader.Options
	result  *Result
}

// prepare creates the experiment that a feed of assignments needs, and runs the SQL in test.before.
func (t trial) prepare(ctx context.Context, store *pgstore.Store) error {
	if a := t.feed.To.Assignments; a != nil {
		if len(t.feed.Test.Treatments) < 2 {
			return t.feed.Wrong("test.treatments", "must list at least two treatments of the experiment, such as [old, new]")
		}
		d := experiment.Definition{Key: a.Experiment, Layer: "trial"}
		for i, key := range t.feed.Test.Treatments {
			d.Treatments = append(d.Treatments, experiment.Treatment{Key: key, Control: i == 0, Weight: 1})
		}
		_, errLayer := store.CreateLayer(ctx, experiment.Layer{Key: d.Layer, UnitType: a.UnitType})
		e, err := store.CreateExperiment(ctx, d)
		if err = cmp.Or(errLayer, err); err == nil {
			_, err = store.MoveExperiment(ctx, e.Key, experiment.StateRunning, e.Version)
		}
		if err != nil {
			return t.feed.Wrong("test.treatments", "%v", err)
		}
	}
	if t.feed.Test.Before == "" {
		return nil
	}
	if _, err := t.query(ctx, t.feed.Test.Before); err != nil {
		return t.feed.Wrong("test.before", "%v", err)
	}
	return nil
}

// load applies the feed, waits until its first run has ended, and records the outcome in t.result.
func (t trial) load(ctx context.Context) error {
	s := t.options.Store
	if err := s.Apply(ctx, t.feed); err != nil {
		return err
	}
	if t.feed.Schedule.Next(time.Now()).IsZero() {
		if err := s.Run(ctx, t.feed.Name, wire.FeedRange{}); err != nil {
			return err
		}
	}
	return poll.Until(ctx, t.options.Tick, func(ctx context.Context) (bool, error) {
		status, err := s.Get(ctx, t.feed.Name)
		if err != nil || status.LastRun == nil {
			return false, err
		}
		if t.result.Run, t.result.Files = *status.LastRun, status.Files; status.LastLoad != nil {
			t.result.Run.FeedCounts = status.LastLoad.FeedCounts // A second, empty run may already have finished.
		}
		t.result.Rejects, err = s.Rejects(ctx, t.feed.Name, 0)
		return true, err
	})
}

// query runs SQL in the same kind of session as the feed's post-load SQL. It returns the column names of the last statement,
// followed by its rows as text.
func (t trial) query(ctx context.Context, sql string) ([][]string, error) {
	conn, err := t.options.Session(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	results, err := conn.PgConn().Exec(ctx, sql).ReadAll()
	if err != nil || len(results) == 0 {
		return [][]string{nil}, loader.Locate(sql, err)
	}
	last := results[len(results)-1]
	table := make([][]string, 1+len(last.Rows))
	for _, column := range last.FieldDescriptions {
		table[0] = append(table[0], column.Name)
	}
	for i, row := range last.Rows {
		for _, cell := range row {
			table[1+i] = append(table[1+i], string(cell))
		}
	}
	return table, nil
}

// checkExpectations adds a preview of up to the given number of rows to t.result, and a failure for each unmet expectation.
func (t trial) checkExpectations(ctx context.Context, rows int) (err error) {
	r, test := t.result, t.feed.Test
	fail := func(format string, args ...any) { r.Failures = append(r.Failures, fmt.Sprintf(format, args...)) }
	if r.Run.Error != "" {
		fail("%s", r.Run.Error)
		return nil
	}
	if r.Rows, r.Totals, err = t.previewRows(ctx, rows); err != nil {
		return err
	}
	if test.Rows != nil && *test.Rows != r.Run.Rows {
		fail("%v", t.feed.Wrong("test.rows", "got %d, expected %d", r.Run.Rows, *test.Rows))
	}
	if test.Rejects != nil && *test.Rejects != r.Run.Rejected {
		fail("%v", t.feed.Wrong("test.rejects", "got %d, expected %d", r.Run.Rejected, *test.Rejects))
	}
	for _, c := range test.Checks {
		got, err := t.query(ctx, c.Query)
		if name := strings.Join(strings.Fields(c.Query), " "); err != nil {
			fail("%s: %v", name, err)
		} else if !slices.EqualFunc(got[1:], c.Gives, func(a, b []string) bool { return slices.EqualFunc(a, b, sameCell) }) {
			fail("%s: got %q, expected %q", name, got[1:min(len(got), 21)], c.Gives) // Show at most 20 rows.
		}
	}
	return nil
}

// sameCell reports whether a query's cell equals the expected text. PostgreSQL's t and f match true and false.
func sameCell(got, want string) bool {
	return got == want || got == "t" && want == "true" || got == "f" && want == "false"
}
