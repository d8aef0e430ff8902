// Package trial tests a feed by running it as a cluster would, on sample files and a temporary database.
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
	Rows     [][]string        `json:"rows"`    // the column names, followed by the first rows
	Totals   []string          `json:"totals"`  // purchase totals by currency
	Rejects  []wire.FeedReject `json:"rejects"` // the first rejected lines
	Failures []string          `json:"failures"`
}

// Run loads the files of f.Test in order and checks the test's expectations. The result includes at most the given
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
	store, o, err := newStoreAndOptions(db.Pool, samples(f.Test.Files))
	if err != nil {
		return r, err
	}
	ctx, stop := context.WithCancel(ctx)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return store.Run(ctx) })
	g.Go(func() error { return loader.New(o).Run(ctx) })
	g.Go(func() error {
		defer stop()
		t := trial{f: f, o: o, result: &r}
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

func newStoreAndOptions(pool *pgxpool.Pool, from samples) (*pgstore.Store, loader.Options, error) {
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
	all := make([]source.File, len(s))
	for i, name := range s {
		all[i] = source.File{Name: name, Stamp: "sample", Modified: time.Now().Add(-48 * time.Hour).Truncate(24 * time.Hour)}
	}
	return all, nil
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

type trial struct {
	f      feed.Feed
	o      loader.Options
	result *Result
}

func (t trial) prepare(ctx context.Context, store *pgstore.Store) error {
	if a := t.f.To.Assignments; a != nil {
		if len(t.f.Test.Treatments) < 2 {
			return t.f.Wrong("test.treatments", "is missing: name those of the experiment, such as [old, new]")
		}
		d := experiment.Definition{Key: a.Experiment, Layer: "trial"}
		for i, key := range t.f.Test.Treatments {
			d.Treatments = append(d.Treatments, experiment.Treatment{Key: key, Control: i == 0, Weight: 1})
		}
		_, errLayer := store.CreateLayer(ctx, experiment.Layer{Key: d.Layer, UnitType: a.UnitType})
		e, err := store.CreateExperiment(ctx, d)
		if err = cmp.Or(errLayer, err); err == nil {
			_, err = store.MoveExperiment(ctx, e.Key, experiment.StateRunning, e.Version)
		}
		if err != nil {
			return t.f.Wrong("test.treatments", "%v", err)
		}
	}
	if t.f.Test.Before == "" {
		return nil
	}
	if _, err := t.query(ctx, t.f.Test.Before); err != nil {
		return t.f.Wrong("test.before", "%v", err)
	}
	return nil
}

func (t trial) load(ctx context.Context) error {
	s := t.o.Store
	if err := s.Apply(ctx, t.f); err != nil {
		return err
	}
	if t.f.Schedule.Next(time.Now()).IsZero() {
		if err := s.Run(ctx, t.f.Name, wire.FeedRange{}); err != nil {
			return err
		}
	}
	return poll.Until(ctx, t.o.Tick, func(ctx context.Context) (bool, error) {
		now, err := s.Get(ctx, t.f.Name)
		if err != nil || now.LastRun == nil {
			return false, err
		}
		if t.result.Run, t.result.Files = *now.LastRun, now.Files; now.LastLoad != nil {
			t.result.Run.FeedCounts = now.LastLoad.FeedCounts // A second, empty run may already have finished.
		}
		t.result.Rejects, err = s.Rejects(ctx, t.f.Name, 0)
		return true, err
	})
}

// query runs SQL in the same kind of session as the feed's post-load SQL. It returns the column names, followed by the
// rows as text.
func (t trial) query(ctx context.Context, sql string) ([][]string, error) {
	conn, err := t.o.Session(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	results, err := conn.PgConn().Exec(ctx, sql).ReadAll()
	if err != nil || len(results) == 0 {
		return [][]string{nil}, loader.Locate(sql, err)
	}
	last := results[len(results)-1]
	all := make([][]string, 1+len(last.Rows))
	for _, column := range last.FieldDescriptions {
		all[0] = append(all[0], column.Name)
	}
	for i, row := range last.Rows {
		for _, cell := range row {
			all[1+i] = append(all[1+i], string(cell))
		}
	}
	return all, nil
}

func (t trial) checkExpectations(ctx context.Context, rows int) (err error) {
	r, test := t.result, t.f.Test
	fail := func(format string, args ...any) { r.Failures = append(r.Failures, fmt.Sprintf(format, args...)) }
	if r.Run.Error != "" {
		fail("%s", r.Run.Error)
		return nil
	}
	if r.Rows, r.Totals, err = t.previewRows(ctx, rows); err != nil {
		return err
	}
	if test.Rows != nil && *test.Rows != r.Run.Rows {
		fail("%v", t.f.Wrong("test.rows", "there are %d, not %d", r.Run.Rows, *test.Rows))
	}
	if test.Rejects != nil && *test.Rejects != r.Run.Rejected {
		fail("%v", t.f.Wrong("test.rejects", "there are %d, not %d", r.Run.Rejected, *test.Rejects))
	}
	for _, c := range test.Checks {
		got, err := t.query(ctx, c.Query)
		if name := strings.Join(strings.Fields(c.Query), " "); err != nil {
			fail("%s: %v", name, err)
		} else if !slices.EqualFunc(got[1:], c.Gives, func(a, b []string) bool { return slices.EqualFunc(a, b, sameCell) }) {
			fail("%s: gives %q, not %q", name, got[1:min(len(got), 21)], c.Gives)
		}
	}
	return nil
}

func sameCell(got, want string) bool {
	return got == want || got == "t" && want == "true" || got == "f" && want == "false"
}
