package loader_test

import (
	"cmp"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/loader"
	"github.com/xpd-platform/xpd/feed/source"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// fixture is a database with the feed "f", which loads the files of a directory in parts of two lines.
type fixture struct {
	loader.Store

	t     *testing.T
	pool  *pgxpool.Pool
	node  apitest.Server
	dir   string
	shop  *pgxpool.Pool // replaces the database of a PostgreSQL source
	ahead atomic.Int64  // how far the fixture's clock is ahead of the real time
}

// retryingDB runs every write twice, as a cluster does when the response to a commit is lost.
type retryingDB struct{ pgtest.DB }

func (d retryingDB) Do(ctx context.Context, fn func(context.Context, *pgx.Conn) error) error {
	if err := d.DB.Do(ctx, fn); err != nil {
		return err
	}
	return d.DB.Do(ctx, fn)
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	b := &fixture{t: t, pool: apitest.NewDB(t), dir: t.TempDir()}
	b.Store = loader.Store{DB: pgtest.DB{Pool: b.pool}, Now: func() time.Time { return time.Now().Add(time.Duration(b.ahead.Load())) }}
	b.node = apitest.Serve(t, b.pool, func(o *api.Options) { o.DB = retryingDB{pgtest.DB{Pool: b.pool}} })
	return b
}

// startRunner starts the feed runner of one node. It returns the runner and a function that stops the runner.
func (b *fixture) startRunner() (*loader.Runner, func()) {
	r := loader.New(loader.Options{
		Store: loader.Store{DB: retryingDB{pgtest.DB{Pool: b.pool}}, Now: b.Now},
		Rows:  b.node.Store.Feeding(), Here: func() bool { return true }, Tick: 10 * time.Millisecond, PartLines: 2,
		Open: func(o source.Options) (loader.Source, error) {
			if o.Feed.From.Kind() == feed.PostgreSQL {
				return trustedDatabase{pool: b.shop}, nil
			}
			o.Dir, o.Patience, o.Keys = b.dir, time.Minute, func(string) string { return "" }
			return source.Open(o)
		},
		Connect: func(ctx context.Context, role string) (*pgx.Conn, error) {
			c := b.pool.Config().ConnConfig
			c.User = cmp.Or(role, c.User)
			return pgx.ConnectConfig(ctx, c)
		},
		Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
	})
	ctx, cancel := context.WithCancel(b.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { _ = r.Run(ctx) })
	b.t.Cleanup(wg.Wait)
	return r, func() { cancel(); wg.Wait() }
}

func (b *fixture) applyFeed(text string) {
	b.t.Helper()
	for field, usual := range map[string]string{"from:": "{address: " + b.dir + "/*.csv, settle: 0s}", "schedule:": "manual", "max_rejects:": "50%", "read:": "{time_zone: UTC}"} {
		if !strings.Contains(text, field) {
			text += "\n" + field + " " + usual
		}
	}
	f, err := feed.Parse("name: f\n" + text)
	testkit.NoError(b.t, err)
	testkit.NoError(b.t, b.Apply(b.t.Context(), f))
}

// writeFile writes a file to the feed's directory. Each space in lines becomes a line break.
func (b *fixture) writeFile(name, lines string) {
	b.t.Helper()
	testkit.NoError(b.t, os.WriteFile(filepath.Join(b.dir, name), []byte(strings.ReplaceAll(lines, " ", "\n")+"\n"), 0o600))
}

func (b *fixture) awaitFeed(what string, ok func(client.Feed) bool) (f client.Feed) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), 2*time.Minute)
	defer cancel()
	err := poll.Until(ctx, 10*time.Millisecond, func(ctx context.Context) (_ bool, err error) {
		f, err = b.Get(context.WithoutCancel(ctx), "f")
		return err == nil && ok(f), err
	})
	if err != nil {
		b.t.Fatalf("waiting for %s: %v; the feed is %+v", what, err, f)
	}
	return f
}

// awaitRuns fails the test if the call that requested a run returned an error. It then waits until all requested runs have finished, and
// returns the feed.
func (b *fixture) awaitRuns(call error) client.Feed {
	b.t.Helper()
	testkit.NoError(b.t, call)
	return b.awaitFeed("the run", func(f client.Feed) bool { return f.Answered >= f.Asked })
}

func (b *fixture) runFeed() client.Feed {
	b.t.Helper()
	return b.awaitRuns(b.Run(b.t.Context(), "f", client.FeedRange{}))
}

func (b *fixture) query(sql string) (text string) {
	b.t.Helper()
	testkit.NoError(b.t, b.pool.QueryRow(b.t.Context(), `SELECT coalesce(string_agg(q::text, ' '), '') FROM (`+sql+`) q`).Scan(&text))
	return strings.NewReplacer("(", "", ")", "").Replace(text)
}

func (b *fixture) execute(sql string, args ...any) {
	b.t.Helper()
	_, err := b.pool.Exec(b.t.Context(), sql, args...)
	testkit.NoError(b.t, err)
}

func (b *fixture) expectQuery(sql, want string) {
	b.t.Helper()
	if got := b.query(sql); got != want {
		b.t.Errorf("%s:\n got %s\nwant %s", sql, got, want)
	}
}

// expectContains checks that got contains want. If want is empty, got must be empty too.
func (b *fixture) expectContains(got, want string) {
	b.t.Helper()
	if !strings.Contains(got, want) || want == "" && got != "" {
		b.t.Errorf("got %q, want %q", got, want)
	}
}
