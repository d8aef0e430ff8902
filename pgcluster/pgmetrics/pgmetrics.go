// Package pgmetrics exports the Prometheus metrics of one PostgreSQL server under the names that postgres_exporter 0.17
// uses, so that dashboards and alert rules for that exporter work.
//
// The collector uses at most one session, regardless of the number of scrapers and the server's health. A scrape waits
// only briefly for new values, and otherwise gets the previous ones. Queries run only in response to scrapes.
//
// The package's API is for xpd's own use and may change: see docs/reference/compatibility.md.
package pgmetrics

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/internal/backoff"
	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	scrapeWait       = 250 * time.Millisecond // how long a scrape waits for a round, which is one run of all queries that are due
	minRoundInterval = 750 * time.Millisecond // limits the load, because anyone can scrape the unauthenticated port
	// queryTimeout applies to a server that does not respond at all. The statement_timeout is shorter, and the server
	// enforces it even if the client is gone.
	queryTimeout = 4 * time.Second
	sessionSQL   = `SET statement_timeout = '3s'; SET lock_timeout = '50ms'; SET jit = off`

	pauseFactor = 100 // an expensive query is not repeated for this many times its duration, up to maxPause
	maxPause    = 5 * time.Minute
	staleAfter  = 2 * time.Minute // a value that is overdue by this long is omitted, because a gap is better than a stale value
	idleTimeout = 5 * time.Minute // the session is closed after this long without a scrape
)

// Options configures a Collector. All fields are required.
type Options struct {
	Connect func(ctx context.Context) (*pgx.Conn, error) // opens a superuser session
	Server  string                                       // the value of the label "server"
	Logger  *slog.Logger
}

// Collector is a prometheus.Collector for PostgreSQL metrics. It collects only while Run is running.
type Collector struct {
	o    Options
	wake chan struct{}
	conn *pgx.Conn // used only by Run

	mu      sync.Mutex
	round   chan struct{} // closed when the requested round has finished; nil if no round is requested
	next    time.Time     // the earliest time for the next round
	reached *bool         // whether the server responded; nil before the first round
	results map[string]queryResult
}

// queryResult is the latest result of one queryGroup.
type queryResult struct {
	metrics []prometheus.Metric
	failed  bool
	due     time.Time // the earliest time to run the query again
}

// New returns a Collector. It does not connect to the server.
func New(o Options) *Collector {
	return &Collector{o: o, wake: make(chan struct{}, 1), results: map[string]queryResult{}}
}

// Describe sends no descriptors, because the set of metrics depends on the server.
func (*Collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c *Collector) Collect(ch chan<- prometheus.Metric) {
	if round := c.requestRound(); round != nil {
		select {
		case <-round:
		case <-time.After(scrapeWait):
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.reached == nil {
		return
	}
	failed := !*c.reached
	for name, r := range c.results {
		if time.Since(r.due) > staleAfter {
			continue
		}
		for _, m := range r.metrics {
			ch <- m
		}
		failed = failed || r.failed
		ch <- boolGauge("xpd_postgres_reading_failed", "1 if the query for this group of PostgreSQL metrics failed.", prometheus.Labels{"part": name}, r.failed)
	}
	ch <- boolGauge("pg_up", "1 if PostgreSQL responded to the last metrics collection.", nil, *c.reached)
	ch <- boolGauge("pg_exporter_last_scrape_error", "1 if some PostgreSQL metrics could not be collected.", nil, failed)
}

func boolGauge(name, help string, labels prometheus.Labels, set bool) prometheus.Metric {
	value := 0.0
	if set {
		value = 1
	}
	return prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, nil, labels), prometheus.GaugeValue, value)
}

// requestRound requests a round of queries, and returns a channel that is closed when the round has finished. It
// returns nil if it is too early for another round.
func (c *Collector) requestRound() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.round == nil && !time.Now().Before(c.next) {
		c.round = make(chan struct{})
		c.wake <- struct{}{} // never blocks, because at most one round is pending
	}
	return c.round
}

// Run runs a round of queries whenever a scrape requests one, until ctx ends.
func (c *Collector) Run(ctx context.Context) error {
	const worker = "the collection of PostgreSQL metrics"
	defer c.disconnect(ctx)
	for wait := minRoundInterval; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(idleTimeout):
			c.disconnect(ctx)
		case <-c.wake:
			wasConnected := c.conn != nil
			read := func() error { return c.readAll(ctx) }
			err := panics.Catch(ctx, worker, read)
			if panics.Is(err) {
				c.disconnect(ctx) // The state of the session is unknown.
			}
			if err != nil && wasConnected && !errors.Is(err, context.DeadlineExceeded) { // the server may have been restarted since
				err = panics.Catch(ctx, worker, read)
			}
			// Back off after a timeout. An abandoned session may live on in a server whose disk hangs, and each scrape
			// would add another.
			if wait = backoff.Next(wait, minRoundInterval, sizeInterval); !errors.Is(err, context.DeadlineExceeded) {
				wait = minRoundInterval
			}
			c.finishRound(err == nil, wait)
		}
	}
}

// finishRound wakes the waiting scrapes. reached is true if the server responded, and wait is the delay before the next round.
func (c *Collector) finishRound(reached bool, wait time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !reached {
		clear(c.results)
	}
	close(c.round)
	c.round, c.reached, c.next = nil, &reached, time.Now().Add(wait)
}

// readAll runs the queries that are due. It returns an error only if the connection fails.
func (c *Collector) readAll(ctx context.Context) error {
	if err := c.connect(ctx); err != nil {
		c.disconnect(ctx)
		return err
	}
	version, _ := pgcluster.ParseVersion(c.conn.PgConn().ParameterStatus("server_version")) // the agent runs only versions that parse
	for _, p := range allQueryGroups(version) {
		c.mu.Lock()
		before := c.results[p.name]
		c.mu.Unlock()
		if time.Now().Before(before.due) {
			continue
		}
		r, err := c.read(ctx, p)
		if err != nil && c.conn.IsClosed() {
			c.disconnect(ctx)
			return err
		}
		if err != nil && !before.failed {
			c.o.Logger.WarnContext(ctx, "failed to collect a group of PostgreSQL metrics; omitting the group", "part", p.name, "error", err)
		}
		c.mu.Lock()
		c.results[p.name], c.reached = r, new(true)
		c.mu.Unlock()
	}
	return nil
}

// read runs the query of one group. The result, which is valid even after an error, says when the query is due again.
func (c *Collector) read(ctx context.Context, p queryGroup) (queryResult, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	began := time.Now()
	metrics, err := p.read(ctx, c.conn, c.o.Server)
	r := queryResult{metrics: metrics, failed: err != nil, due: time.Now()}
	switch {
	case p.every > 0:
		r.due = r.due.Add(min(max(p.every, pauseFactor*time.Since(began)), maxPause))
	case err != nil: // each failed attempt adds a line to PostgreSQL's log
		r.due = r.due.Add(expensiveInterval)
	}
	return r, err
}

func (c *Collector) connect(ctx context.Context) (err error) {
	if c.conn != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	if c.conn, err = c.o.Connect(ctx); err != nil {
		return err
	}
	if _, err := c.conn.Exec(ctx, sessionSQL); err != nil {
		return fmt.Errorf("cannot set the timeouts of the metrics session: %w", err)
	}
	return nil
}

func (c *Collector) disconnect(ctx context.Context) {
	if c.conn == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = c.conn.Close(ctx) // the connection is closed even after an error
	c.conn = nil
}
