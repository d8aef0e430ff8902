package main

import (
	"context"
	"errors"
	"log/slog"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pipeline"
	sinkapi "github.com/xpd-platform/xpd/pipeline/httpapi"
	"github.com/xpd-platform/xpd/pipeline/outbox"
	"github.com/xpd-platform/xpd/report/months"
)

// fakeSink is an in-memory destination that all of a test's sinks share.
type fakeSink struct {
	down    atomic.Bool
	mu      sync.Mutex
	records []pipeline.Record
}

func (l *fakeSink) Write(_ context.Context, b pipeline.Batch) error {
	if l.down.Load() {
		return errors.New("it is down")
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.records = append(l.records, b.Records...)
	return nil
}

func (l *fakeSink) Has(context.Context, pipeline.Place) (bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.records) > 0, nil
}

func (*fakeSink) Close() error { return nil }

func (l *fakeSink) events() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(pipeline.Current(l.records, pipeline.Place{Generation: l.records[0].Values[0].(int64), Position: 1 << 60})["events"])
}

// serveFakeSink makes s use a node whose sinks all write to the returned fakeSink.
func (s *archiveFixture) serveFakeSink(t *testing.T) *fakeSink {
	t.Helper()
	l := &fakeSink{}
	s.serveSinks(t, func(ctx context.Context, _ pipeline.Sink) (pipeline.Writer, error) {
		return l, l.Write(ctx, pipeline.Batch{})
	})
	return l
}

// serveSinks makes s use a node that feeds the sinks which open returns.
func (s *archiveFixture) serveSinks(t *testing.T, open func(context.Context, pipeline.Sink) (pipeline.Writer, error)) {
	t.Helper()
	quiet := slog.New(slog.DiscardHandler)
	runner := outbox.New(outbox.Options{
		Store: outbox.Store{DB: pgtest.DB{Pool: s.pool}}, Tick: 20 * time.Millisecond, Logger: quiet, Registry: prometheus.NewRegistry(),
		Here: func() (outbox.Term, bool) { return outbox.Term{Epoch: 1, Timeline: 1}, true },
		Open: open,
	})
	var wg sync.WaitGroup
	wg.Go(func() { _ = runner.Run(t.Context()) })
	t.Cleanup(wg.Wait)
	r := chi.NewRouter()
	r.Group(sinkapi.Table(sinkapi.Options{
		Store: runner.Store, Open: runner.Open, Logger: quiet, Guard: access.New(access.Options{Logger: quiet, Registry: prometheus.NewRegistry()}),
	}).Mount)
	r.Mount("/", apitest.Serve(t, s.pool).Routes)
	server := httptest.NewServer(r)
	t.Cleanup(server.Close)
	s.url = server.URL
}

func TestSink(t *testing.T) {
	t.Parallel()
	s := newArchiveFixture(t)
	l := s.serveFakeSink(t)
	s.importEvents(t, ago(3), 2)
	stored := s.count(t, `SELECT count(*) FROM event`)
	says := func(command string, fails bool, want string) {
		t.Helper()
		out, err := s.run(t.Context(), "", strings.Fields(command)...)
		if err != nil {
			out = err.Error()
		}
		if (err != nil) != fails || !strings.Contains(strings.Join(strings.Fields(out), " "), want) || strings.Contains(out, "horse") {
			t.Fatalf("xpd %s prints %q, want %q", command, out, want)
		}
	}
	archive := "archive --yes --sink lake --allow-unverified --timeout 1m --before " + months.Name(ago(1))
	says("sink list", false, "No sinks exist")
	says("sink add lake ftp://a", true, "must be the absolute path of a directory")
	says("sink add lake https://eva:horse@a", true, "sink.lake.password")
	says("sink add Lake https://a", true, "lowercase letters")
	says("sink add lake https://a --max-backlog much", true, "500MB")
	says("sink add lake https://a --from soon", true, "--from")
	says("sink pause lake", true, "no such sink")
	says("archive --before 2020-01", true, "a directory or --sink")

	l.down.Store(true)
	says("sink add lake https://a", true, "cannot be used: it is down")
	says("sink add lake https://a --force --from 2999-01-01 --max-backlog 2GB", false, "of 2 GB https://a")
	says("sink wait lake --timeout 5s", true, "keeps failing: it is down")
	says("sink add lake https://b --force", true, "--replace")
	says("sink add lake https://a --force --replace --tables units,events", false, "of 2 GB https://a (units, events)")
	says("sink pause lake", false, "lake paused")
	says(archive, true, "xpd sink resume lake")
	l.down.Store(false)
	says("sink resume lake", false, "lake")
	says("sink wait lake", false, "lake: the sink may be missing older rows")
	says(archive, true, "xpd sink replay lake")
	if n := l.events(); n != 0 {
		t.Errorf("the sink has %d events from before its start time", n)
	}

	says("sink replay lake", false, "lake")
	says("sink wait lake", false, "streaming")
	says("sink add twin https://b", true, "empty the destination, or use another address")
	l.mu.Lock()
	l.records = nil // The destination loses its data without xpd's knowledge.
	l.mu.Unlock()
	says(archive, false, "events in sink lake")
	says("sink wait lake --json", false, `"whole": true`)
	if left := s.count(t, `SELECT count(*) FROM event`); left > 0 || l.events() != stored {
		t.Errorf("of %d events the sink has %d, and the database %d", stored, l.events(), left)
	}
	says("sink delete lak --dry-run", true, `no such sink: "lak" (existing sinks: lake)`)
	says("sink replay lak --dry-run", true, `no such sink: "lak" (existing sinks: lake)`)
	says("sink replay lake --dry-run", false, "Nothing was changed")
	says("sink delete lake --dry-run --yes", false, "would delete the sink lake")
	says("sink list --json", false, `"whole": true`)
	says("sink remove lak", true, `no such sink: "lak" (existing sinks: lake)`)
	says("sink remove lake", false, "No sinks exist")
}
