package local_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/local"
	"github.com/xpd-platform/xpd/experiment"
)

// bed is a node on a real PostgreSQL, with the layer shop.
type bed struct {
	testing.TB
	apitest.Server

	c    *client.Client
	pool *pgxpool.Pool
}

func newBed(tb testing.TB, change ...func(*api.Options)) bed {
	tb.Helper()
	b := bed{TB: tb, pool: apitest.NewDB(tb)}
	b.Server = apitest.Serve(tb, b.pool, change...)
	b.c = must(client.New([]string{b.URL}, nil))(tb)
	must(b.c.CreateLayer(tb.Context(), "shop", "user"))(tb)
	return b
}

func must[T any](v T, err error) func(testing.TB) T {
	return func(tb testing.TB) T {
		tb.Helper()
		if err != nil {
			tb.Fatal(err)
		}
		return v
	}
}

func (b bed) check(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func user(i int) client.Unit { return client.Unit{Type: "user", ID: fmt.Sprint("u", i)} }

func slots(from, to int) []experiment.SlotRange { return []experiment.SlotRange{{From: from, To: to}} }

// start starts an experiment of two treatments for all of the layer shop, unless change says otherwise.
func (b bed) start(key string, change func(*client.Definition)) {
	b.Helper()
	d := client.Definition{Key: key, Layer: "shop", Slots: slots(0, 10000), Treatments: []client.Arm{
		{Key: "blue", Control: true, Weight: 1, Values: map[string]experiment.Value{key: experiment.StringValue("blue")}},
		{Key: "green", Weight: 1, Values: map[string]experiment.Value{key: experiment.StringValue("green")}},
	}}
	if change != nil {
		change(&d)
	}
	must(b.c.CreateExperiment(b.Context(), d))(b)
	b.move(key, client.Start)
}

func (b bed) move(key string, step client.Step) {
	b.Helper()
	must(b.c.MoveExperiment(b.Context(), key, step, must(b.c.Experiment(b.Context(), key))(b).Version))(b)
}

func (b bed) tryRevise(ctx context.Context, key string, change func(*client.Definition)) error {
	e, err := b.c.Experiment(ctx, key)
	if err == nil {
		change(&e.Definition)
		_, err = b.c.ReviseExperiment(experiment.WithNote(ctx, experiment.Note{AcceptBias: true}), e.Definition, e.Version)
	}
	return err
}

func (b bed) revise(key string, change func(*client.Definition)) {
	b.Helper()
	b.check(b.tryRevise(b.Context(), key, change))
}

// only gives all new units the treatment with a number.
func only(no int) func(*client.Definition) {
	return func(d *client.Definition) { d.Treatments[no].Weight, d.Treatments[1-no].Weight = 1, 0 }
}

func (b bed) count(sql string) (n int) {
	b.Helper()
	b.check(b.pool.QueryRow(b.Context(), "SELECT count(*) FROM "+sql).Scan(&n))
	return n
}

// shop is a process whose line to the node can be cut.
type shop struct {
	*local.Client

	b    bed
	line *line
}

type line struct {
	cut     atomic.Bool
	garbled atomic.Bool // renewals arrive, and their answers are a proxy's
	mute    atomic.Bool // only decisions do not get through
}

func (l *line) RoundTrip(r *http.Request) (*http.Response, error) {
	if l.cut.Load() || l.mute.Load() && r.URL.Path == "/v1/decisions" {
		return nil, errors.New("the line is cut")
	}
	resp, err := http.DefaultTransport.RoundTrip(r)
	if err == nil && l.garbled.Load() && r.Method == http.MethodPut {
		err, resp.Body = resp.Body.Close(), io.NopCloser(strings.NewReader("{}"))
	}
	return resp, err
}

// open returns a shop that holds all layers. Its lease outlasts the test unless o says otherwise.
func (b bed) open(o local.Options) shop {
	b.Helper()
	s := shop{b: b, line: new(line)}
	if o.Logger = slog.New(slog.DiscardHandler); o.Lease == 0 {
		o.Lease = time.Hour
	}
	o.Timeout = time.Minute // a busy machine must not make a test fail
	s.Client = must(local.NewWith(b.Context(), must(client.New([]string{b.URL}, &http.Client{Transport: s.line}))(b), local.Hurried(o)))(b)
	b.Cleanup(s.kill)
	s.catchUp()
	return s
}

// kill ends the shop without a word to the node.
func (s shop) kill() {
	s.line.cut.Store(true)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_ = s.Close(ctx) // it cannot give its lease back
}

func (s shop) await(what string, so func(local.Status) bool) {
	s.b.Helper()
	for end := time.After(time.Minute); ; {
		changed := s.Changed()
		if so(s.Status()) {
			return
		}
		select {
		case <-changed:
		case <-end:
			s.b.Fatalf("never: %s; the status is %+v", what, s.Status())
		}
	}
}

// catchUp returns once the shop has the definitions as they are, and holds all layers.
func (s shop) catchUp() {
	s.b.Helper()
	s.await("it holds all layers", func(st local.Status) bool {
		return s.b.count(fmt.Sprint("definitions WHERE version = ", st.Version)) == 1 && len(st.Asking) == 0 && !st.Alone
	})
}

// hear returns once the shop has heard of all that is stored.
func (s shop) hear() {
	s.b.Helper()
	now := time.Now()
	s.b.eventually("a renewal", func() bool { since := time.Since(now); return s.Status().Age < since })
}

func (b bed) eventually(what string, so func() bool) {
	b.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for end := time.After(time.Minute); !so(); {
		select {
		case <-tick.C:
		case <-end:
			b.Fatal("never: ", what)
		}
	}
}

// has returns what a unit gets of an experiment: its treatment, or else the reason.
func (s shop) has(u client.Unit, key string, attributes map[string]any) string {
	s.b.Helper()
	return word(must(s.Ask(s.b.Context(), client.Question{Unit: u, Experiments: []string{key}, Attributes: attributes}))(s.b).Treatment(key))
}

func word(t client.Treatment) string {
	if t.Treatment != "" {
		return t.Treatment
	}
	return string(t.Reason)
}

// asks returns how many of the questions of f the shop has passed on.
func (s shop) asks(f func()) int {
	before := s.Status().Asked
	f()
	return int(s.Status().Asked - before)
}
