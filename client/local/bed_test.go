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
	"github.com/xpd-platform/xpd/internal/testkit"
)

// testEnv is a node on a real PostgreSQL database, with a client and the layer "shop".
type testEnv struct {
	testing.TB
	apitest.Server

	c    *client.Client
	pool *pgxpool.Pool
}

func newTestEnv(tb testing.TB, change ...func(*api.Options)) testEnv {
	tb.Helper()
	b := testEnv{TB: tb, pool: apitest.NewDB(tb)}
	b.Server = apitest.Serve(tb, b.pool, change...)
	b.c = testkit.Must(client.New([]string{b.URL}, nil))(tb)
	testkit.Must(b.c.CreateLayer(tb.Context(), "shop", "user"))(tb)
	return b
}

func user(i int) client.Unit { return client.Unit{Type: "user", ID: fmt.Sprint("u", i)} }

func slots(from, to int) []experiment.SlotRange { return []experiment.SlotRange{{From: from, To: to}} }

// startExperiment starts an experiment with the treatments blue and green on all slots of the layer "shop". If change
// is not nil, it modifies the definition first.
func (b testEnv) startExperiment(key string, change func(*client.Definition)) {
	b.Helper()
	d := client.Definition{Key: key, Layer: "shop", Slots: slots(0, 10000), Treatments: []client.Arm{
		{Key: "blue", Control: true, Weight: 1, Values: map[string]experiment.Value{key: experiment.StringValue("blue")}},
		{Key: "green", Weight: 1, Values: map[string]experiment.Value{key: experiment.StringValue("green")}},
	}}
	if change != nil {
		change(&d)
	}
	testkit.Must(b.c.CreateExperiment(b.Context(), d))(b)
	b.moveExperiment(key, client.Start)
}

func (b testEnv) moveExperiment(key string, step client.Step) {
	b.Helper()
	testkit.Must(b.c.MoveExperiment(b.Context(), key, step, testkit.Must(b.c.Experiment(b.Context(), key))(b).Version))(b)
}

func (b testEnv) tryReviseExperiment(ctx context.Context, key string, change func(*client.Definition)) error {
	e, err := b.c.Experiment(ctx, key)
	if err == nil {
		change(&e.Definition)
		_, err = b.c.ReviseExperiment(experiment.WithNote(ctx, experiment.Note{AcceptBias: true}), e.Definition, e.Version)
	}
	return err
}

func (b testEnv) reviseExperiment(key string, change func(*client.Definition)) {
	b.Helper()
	testkit.NoError(b, b.tryReviseExperiment(b.Context(), key, change))
}

// assignOnly returns an edit that assigns all new units to the treatment with index no.
func assignOnly(no int) func(*client.Definition) {
	return func(d *client.Definition) { d.Treatments[no].Weight, d.Treatments[1-no].Weight = 1, 0 }
}

func (b testEnv) countRows(sql string) (n int) {
	b.Helper()
	testkit.NoError(b, b.pool.QueryRow(b.Context(), "SELECT count(*) FROM "+sql).Scan(&n))
	return n
}

// process is an application process that uses local evaluation. Tests can break its connection to the node.
type process struct {
	*local.Client

	b         testEnv
	transport *faultyTransport
}

type faultyTransport struct {
	// If cut is set, all requests fail, including those that are under way.
	cut           atomic.Bool
	garbled       atomic.Bool // Renewals reach the node, but their responses are replaced with an empty object.
	dropDecisions atomic.Bool // Only requests that upload decisions fail.
}

func (l *faultyTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if l.cut.Load() || l.dropDecisions.Load() && r.URL.Path == "/v1/decisions" {
		return nil, errors.New("the line is cut")
	}
	resp, err := http.DefaultTransport.RoundTrip(r)
	if err == nil && l.cut.Load() { // Otherwise a slow renewal could report an edit that began after the cut.
		return nil, errors.Join(errors.New("the line is cut"), resp.Body.Close())
	}
	if err == nil && l.garbled.Load() && r.Method == http.MethodPut {
		err, resp.Body = resp.Body.Close(), io.NopCloser(strings.NewReader("{}"))
	}
	return resp, err
}

// openProcess starts a process and waits until it holds all layers. By default, its lease outlasts the test.
func (b testEnv) openProcess(o local.Options) process {
	b.Helper()
	s := process{b: b, transport: new(faultyTransport)}
	if o.Logger = slog.New(slog.DiscardHandler); o.Lease == 0 {
		o.Lease = time.Hour
	}
	o.Timeout = time.Minute // a busy machine must not make a test fail
	s.Client = testkit.Must(local.NewWith(b.Context(), testkit.Must(client.New([]string{b.URL}, &http.Client{Transport: s.transport}))(b), local.Hurried(o)))(b)
	b.Cleanup(s.kill)
	s.waitUntilCurrent()
	return s
}

// kill stops the process without notifying the node, like a crash.
func (s process) kill() {
	s.transport.cut.Store(true)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_ = s.Close(ctx) // Close fails because it cannot release the lease.
}

func (s process) waitForStatus(what string, condition func(local.Status) bool) {
	s.b.Helper()
	for end := time.After(time.Minute); ; {
		changed := s.Changed()
		if condition(s.Status()) {
			return
		}
		select {
		case <-changed:
		case <-end:
			s.b.Fatalf("timed out waiting for: %s; the status is %+v", what, s.Status())
		}
	}
}

// waitUntilCurrent waits until the process has the current definitions and holds all layers.
func (s process) waitUntilCurrent() {
	s.b.Helper()
	s.waitForStatus("the process holds all layers", func(st local.Status) bool {
		return s.b.countRows(fmt.Sprint("definitions WHERE version = ", st.Version)) == 1 && len(st.Asking) == 0 && !st.Alone
	})
}

// waitForRenewal waits for the next lease renewal, after which the process knows about everything stored before the
// call.
func (s process) waitForRenewal() {
	s.b.Helper()
	now := time.Now()
	testkit.Await(s.b, "a renewal", func() bool { since := time.Since(now); return s.Status().Age < since })
}

// treatmentOf returns the unit's treatment in an experiment, or the reason why the unit has none.
func (s process) treatmentOf(u client.Unit, key string, attributes map[string]any) string {
	s.b.Helper()
	return treatmentOrReason(testkit.Must(s.Ask(s.b.Context(), client.Question{Unit: u, Experiments: []string{key}, Attributes: attributes}))(s.b).Treatment(key))
}

func treatmentOrReason(t client.Treatment) string {
	if t.Treatment != "" {
		return t.Treatment
	}
	return string(t.Reason)
}

// countForwarded returns how many requests the process forwards to a node while f runs.
func (s process) countForwarded(f func()) int {
	before := s.Status().Asked
	f()
	return int(s.Status().Asked - before)
}
