package main

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/httpapi"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
	recommendapi "github.com/xpd-platform/xpd/recommend/httpapi"
	"github.com/xpd-platform/xpd/recommend/modelstore"
)

// expectSameDryRunError checks that command fails with the same error with and without --dry-run.
func (s realShop) expectSameDryRunError(commandLine string) {
	s.t.Helper()
	args, quiet := strings.Fields(commandLine+" --server "+s.URL), command.Streams{In: nil, Out: io.Discard, Err: io.Discard}
	dry, actual := run(s.t.Context(), append(args, "--dry-run"), quiet), run(s.t.Context(), args, quiet)
	if dry == nil || actual == nil || strings.Replace(dry.Error(), "?dry_run=1", "", 1) != actual.Error() {
		s.t.Errorf("xpd %s = %v, and %v with --dry-run, want the same error", commandLine, actual, dry)
	}
}

func TestExperiment_dryRunAndReason(t *testing.T) {
	t.Parallel()
	s := newRealShop(t)
	s.send("POST /v1/experiments", twoTreatments("button", `"slots": [{"from": 0, "to": 10000}],`), http.StatusCreated)
	s.xpd("experiment delete button --dry-run --yes", "would delete the experiment button")
	s.expectSameDryRunError("experiment delete missing")
	for _, step := range []string{"start", "pause", "resume", "switch-off", "switch-on", "new-run", "stop --ship green", "archive"} {
		s.expectSameDryRunError("experiment " + step + " missing")
		command, reason := "experiment "+step+" button --yes", "because-"+strings.Fields(step)[0]
		before := s.xpd("experiment list --json")
		s.xpd(command+" --dry-run", "Nothing was changed")
		if after := s.xpd("experiment list --json"); after != before {
			t.Errorf("%s --dry-run changed\n%s\nto\n%s", step, before, after)
		}
		s.xpd(command + " --reason " + reason)
		s.xpd("experiment versions button", reason)
	}
	s.expectSameDryRunError("experiment delete button")
}

// serveRegistry serves the cluster's real routes with the tokens in file, and returns the URL and the state as JSON.
func serveRegistry(t *testing.T, file string) (url string, stateJSON func() string) {
	t.Helper()
	quiet := slog.New(slog.DiscardHandler)
	tokens, err := access.Open(file, quiet)
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var state failover.State
	current := func() (failover.State, uint64) {
		mu.Lock()
		defer mu.Unlock()
		return state, 1
	}
	r := chi.NewRouter()
	r.Group(httpapi.Table(httpapi.Options{
		Self: "n1", Policy: failover.DefaultPolicy(), Logger: quiet, State: current,
		Leader: func() pgcluster.NodeID { return "n1" }, View: func() failover.View { return failover.View{} },
		Guard: access.New(access.Options{Tokens: tokens, Logger: quiet, Registry: prometheus.NewRegistry()}),
		Change: func(_ context.Context, f func(failover.State, failover.View) (failover.State, error)) (failover.State, error) {
			mu.Lock()
			defer mu.Unlock()
			next, err := f(state, failover.View{Wall: time.Now()})
			if err == nil {
				state = next
			}
			return next, err
		},
	}).Mount)
	server := httptest.NewServer(r)
	t.Cleanup(server.Close)
	return server.URL, func() string {
		now, _ := current()
		text, err := json.Marshal(now)
		if err != nil {
			t.Error(err)
		}
		return string(text)
	}
}

func TestAccess_dryRunAndReason(t *testing.T) {
	t.Parallel()
	file, tokenFile := filepath.Join(t.TempDir(), "tokens"), filepath.Join(t.TempDir(), "token")
	token, _, err := runToken(t, "create", "root", "--roles", "admin,dba,assign,viewer", "--file", file)
	if err != nil || os.WriteFile(tokenFile, []byte(token), 0o600) != nil {
		t.Fatal("cannot create the admin token", err)
	}
	url, state := serveRegistry(t, file)
	check := func(commandLine string, succeeds bool) {
		t.Helper()
		args := append(strings.Fields(commandLine), "--server", url, "--token-file", tokenFile, "--timeout", "10s")
		if err := run(t.Context(), args, command.Streams{In: nil, Out: io.Discard, Err: io.Discard}); (err == nil) != succeeds {
			t.Errorf("xpd %s = %v, want success: %t", commandLine, err, succeeds)
		}
	}
	check("token create shop --roles assign --file "+file+" --reason lost", false)
	check("token revoke root --file "+file+" --reason lost", false)
	check("token revoke missing --dry-run --file "+file, false)
	check("token revoke root --dry-run --file "+file, true)
	if entries, err := access.ReadFile(file); err != nil || len(entries) != 1 {
		t.Errorf("the token file has %v, %v, want it unchanged", entries, err)
	}
	before := state()
	check("token revoke missing --dry-run", false)
	check("token delete root --dry-run --yes", true)
	check("person set ann --roles viewer --dry-run", true)
	check("person delete ann --dry-run", false)
	if state() != before {
		t.Errorf("a dry run changed the state to %s", state())
	}
	for _, command := range []string{"token create shop --roles assign", "token revoke shop", "person set ann --roles viewer", "person delete ann"} {
		reason := strings.ReplaceAll("for "+command, " ", "_")
		if check(command+" --reason "+reason, true); !strings.Contains(state(), reason) {
			t.Errorf("the audit log lacks the reason of xpd %s: %s", command, state())
		}
	}
}

func TestModel_dryRun(t *testing.T) {
	t.Parallel()
	s := newRealShop(t)
	quiet := slog.New(slog.DiscardHandler)
	guard := access.New(access.Options{Logger: quiet, Registry: prometheus.NewRegistry()})
	models := modelstore.New(modelstore.Options{
		DB: pgtest.DB{Pool: s.pool}, Definitions: pgstore.Beside{Store: s.Store}, Ready: s.Store.Ready,
		Tick: time.Second, Now: time.Now, Logger: quiet, Registry: prometheus.NewRegistry(),
	})
	r := chi.NewRouter()
	r.Group(recommendapi.Table(recommendapi.Options{Models: models.Store(), Rules: models.Rules(), Guard: guard, Logger: quiet}).Mount)
	server := httptest.NewServer(r)
	t.Cleanup(server.Close)
	s.URL = server.URL
	s.xpd("model set most_popular --no-wait")
	s.xpd("model exclude sold_out hat")
	s.xpd("model delete most_popular --dry-run", "would delete the model")
	s.xpd("model delete-rule sold_out --dry-run", "would delete the rule")
	s.xpd("model show most_popular")
	s.xpd("model list-rules", "sold_out")
	s.expectSameDryRunError("model delete missing")
	s.expectSameDryRunError("model delete-rule missing")
}
