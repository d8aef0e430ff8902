package sourcecheck

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/loader"
	"github.com/xpd-platform/xpd/feed/source"
	"github.com/xpd-platform/xpd/feed/wire"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/sourcehealth"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/internal/tracking"
)

func TestChecker_followsAFeed(t *testing.T) {
	t.Parallel()
	pool, dir, logger := apitest.NewDB(t), t.TempDir(), slog.New(slog.DiscardHandler)
	store := loader.Store{DB: pgtest.DB{Pool: pool}, Now: time.Now}
	runner := loader.New(loader.Options{
		Store: store, Rows: apitest.Serve(t, pool).Store.Feeding(), Here: func() bool { return true }, Tick: 10 * time.Millisecond,
		Logger: logger, Registry: prometheus.NewRegistry(),
		Connect: func(ctx context.Context, _ string) (*pgx.Conn, error) {
			return pgx.ConnectConfig(ctx, pool.Config().ConnConfig)
		},
		Open: func(o source.Options) (loader.Source, error) {
			o.Dir, o.Patience, o.Keys = dir, time.Minute, func(string) string { return "" }
			return source.Open(o)
		},
	})
	var wg sync.WaitGroup
	wg.Go(func() { _ = runner.Run(t.Context()) })
	t.Cleanup(wg.Wait)
	f, err := feed.Parse("name: f\nfrom: {address: " + dir + "/*.csv, settle: 0s}\nschedule: manual\nmax_rejects: 50%\n" +
		"to: {events: {unit: user, occurred_at: at, type: view}}")
	testkit.NoError(t, err)
	testkit.NoError(t, store.Apply(t.Context(), f))

	load := func(daysAgo int, times ...string) {
		t.Helper()
		path, text, modified := filepath.Join(dir, fmt.Sprint(9-daysAgo, ".csv")), "user,at\n", time.Now().Add(time.Duration(-24*daysAgo)*time.Hour)
		for i, at := range times {
			if at == "guest" {
				text += "," + modified.Format(time.RFC3339) + "\n"
			} else {
				text += fmt.Sprintf("u%d-%d,%s\n", daysAgo, i, at)
			}
		}
		testkit.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		testkit.NoError(t, os.Chtimes(path, modified, modified))
		testkit.NoError(t, store.Resume(t.Context(), "f", wire.FeedResumption{}))
		testkit.NoError(t, poll.Until(t.Context(), 10*time.Millisecond, func(ctx context.Context) (bool, error) {
			status, err := store.Get(ctx, "f")
			return status.Answered >= status.Asked, err
		}))
	}
	now := time.Now()
	checker := &Checker{Tracking: tracking.Primary{DB: store.DB}, Feeds: store, Now: func() time.Time { return now }, Logger: logger}
	expect := func(want ...string) {
		t.Helper()
		now = now.Add(maxAge)
		var got []string
		for _, p := range checker.ListProblems(t.Context()) {
			got = append(got, fmt.Sprintf("stalled=%t rows=%d %v days=%.0f", p.Kind == sourcehealth.FeedStalled, p.Rows, p.Subjects, time.Since(p.Since).Hours()/24))
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("the problems are %q, want %q", got, want)
		}
	}
	good := now.Format(time.RFC3339)
	load(5, good, good, "guest")
	expect()
	load(4, "bad", "bad")
	expect("stalled=false rows=2 [view] days=5", "stalled=true rows=0 [view] days=0")
	load(4, good, good)
	expect()
	load(3, good, good, "bad")
	expect("stalled=false rows=1 [view] days=4")
}
