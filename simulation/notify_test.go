package simulation_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/notify"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// inbox is a webhook receiver that records the messages.
type inbox struct {
	mu  sync.Mutex
	got []notify.Message
}

func (in *inbox) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	var m notify.Message
	_ = json.NewDecoder(r.Body).Decode(&m) // After a decoding error, await times out.
	in.mu.Lock()
	defer in.mu.Unlock()
	in.got = append(in.got, m)
}

func (in *inbox) await(ctx context.Context, t *testing.T, kind notify.Kind, text string) {
	t.Helper()
	if err := testkit.Until(ctx, fmt.Sprint("a message of the kind ", kind, " with ", text), func() bool {
		in.mu.Lock()
		defer in.mu.Unlock()
		return slices.ContainsFunc(in.got, func(m notify.Message) bool { return m.Kind == kind && strings.Contains(m.Title(), text) })
	}); err != nil {
		t.Fatal(err)
	}
}

// Package courier tests the frequency and the order of notifications, with a fake clock.
func TestNotify(t *testing.T) { //nolint:paralleltest // see faults_test.go
	var in inbox
	srv := httptest.NewServer(&in)
	t.Cleanup(srv.Close)
	flags := []string{"--notify-as=shop", "--notify={ops: {webhook: ops.url, secret: ops.secret}, alive: {heartbeat: ops.url}}"}
	c := dedicated(t, &bed{tune: func(o *localcluster.Options) {
		o.Secure, o.Flags = true, map[pgcluster.NodeID][]string{"n1": flags, "n2": flags, "n3": flags}
	}}).use(t)
	ctx, cancel := context.WithTimeout(t.Context(), faultTimeout)
	defer cancel()
	d := &pgctlRunner{cluster: c}
	says := func(text string) func([]byte) error {
		return func(out []byte) error {
			if !strings.Contains(string(out), text) {
				return fmt.Errorf("no %q in %s", text, out)
			}
			return nil
		}
	}
	d.runUntilExpected(ctx, t, step{args: []string{"notify"}, code: 1, checkJSON: says("define ops.url, ops.secret")})
	d.runUntilExpected(ctx, t, step{args: []string{"doctor"}, code: 1, checkJSON: says("XPD-D049")})
	d.runOnce(ctx, t, step{args: []string{"notify", "test"}, code: 4})
	if err := os.WriteFile(filepath.Join(c.Dir(), "keys"), []byte("ops.secret = s\nops.url = "+srv.URL), 0o600); err != nil {
		t.Fatal(err)
	}
	in.await(ctx, t, notify.KindHeartbeat, "alive")
	d.runOnce(ctx, t, step{args: []string{"notify", "test", "--all"}})
	in.await(ctx, t, notify.KindTest, "[shop] notice: this is a test: messages from n3 reach ops")

	primary, err := c.Primary(ctx)
	if err := errors.Join(err, fillExperiment(ctx, c), c.KillPostgres(primary)); err != nil {
		t.Fatal(err)
	}
	in.await(ctx, t, notify.KindFailover, string(primary))
	in.await(ctx, t, notify.KindPaused, "experiment small was paused automatically: the experiment has")
	d.runUntilExpected(ctx, t, step{args: []string{"notify"}, checkJSON: says("experiment/small/paused")})

	if err := errors.Join(c.KillNode(ctx, "n1"), c.KillNode(ctx, "n2")); err != nil {
		t.Fatal(err)
	}
	in.await(ctx, t, notify.KindFinding, "critical: no Raft leader is reachable")
}

// fillExperiment starts an experiment, and enrolls enough units to reach its limit.
func fillExperiment(ctx context.Context, c *localcluster.Cluster) error {
	cl, err := c.Client(access.RoleExperimenter, access.RoleAssign)
	if err != nil {
		return err
	}
	d := simulation.Samples()[0]
	d.Key, d.Layer, d.MaxUnits = "small", "sessions", 5
	if _, err = cl.CreateLayer(ctx, d.Layer, "session"); err == nil {
		_, err = cl.CreateExperiment(ctx, d)
	}
	if err == nil {
		_, err = cl.MoveExperiment(ctx, d.Key, client.Start, 0)
	}
	for _, u := range sessionUnits() {
		if err == nil {
			_, err = cl.Treatments(ctx, u)
		}
	}
	return err
}
