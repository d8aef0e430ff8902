package api_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/local"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// revocationTimeout is far longer than a revocation takes, and shorter than the 30 s for which a renewal is retried.
const revocationTimeout = 20 * time.Second

func TestRevocation_endsEventStreams(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	ctx, cancel := context.WithTimeout(t.Context(), revocationTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, o.URL+"/ofrep/v1/changes", nil)
	testkit.NoError(t, err)
	req.Header.Set("X-API-Key", "web")
	resp, err := http.DefaultClient.Do(req)
	testkit.NoError(t, err)
	defer resp.Body.Close()
	o.revoke("web")
	if _, err := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK || err != nil {
		t.Errorf("the stream has status %d and ended with %v, want that the server ends it", resp.StatusCode, err)
	}
}

func TestRevocation_endsLeases(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	o.createDraft("ann", "button", "", "", "")
	o.want(200, "ann", "PATCH /v1/experiments/button", `{"slots":[{"from":0,"to":10000}]}`)
	o.want(200, "ann", "POST /v1/experiments/button/start", "")
	c, err := client.NewWith([]string{o.URL}, client.Options{Token: "web"})
	testkit.NoError(t, err)
	logged := make(logLines, 100)
	process, err := local.NewWith(t.Context(), c, local.Options{Name: "web-7", Lease: time.Hour, Logger: slog.New(slog.NewTextHandler(logged, nil))})
	testkit.NoError(t, err)
	t.Cleanup(func() { _ = process.Close(t.Context()) }) // Close cannot release the lease, so it fails.
	await(t, "the process holds all layers", func() bool { return len(process.Status().Asking) == 0 })

	o.revoke("web")
	_, err = process.Treatment(t.Context(), client.Unit{Type: "user", ID: "unsent"}, "button") // renewals now wait for this decision
	testkit.NoError(t, err)
	await(t, "the process goes offline", func() bool { return process.Status().Alone })
	if got, err := process.Treatment(t.Context(), client.Unit{Type: "user", ID: "new"}, "button"); err != nil || got.Reason != local.ReasonLeaseEnded {
		t.Errorf("a new unit gets %+v, %v, want no treatment", got, err)
	}
	await(t, "the refusal is logged", func() bool { return len(logged) > 0 && strings.Contains(<-logged, "the token was rejected") })
	await(t, "the lease is no longer listed", func() bool { return !strings.Contains(o.want(200, "vic", "GET /v1/leases", ""), "web-7") })
	o.want(200, "ann", "POST /v1/experiments/button/pause", "")

	o.revoke() // the token is valid again
	await(t, "the process has a new lease", func() bool { s := process.Status(); return !s.Alone && len(s.Asking) == 0 })
}

func TestSetToken_revivesAClientWithARevokedToken(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	c, err := client.NewWith([]string{o.URL}, client.Options{Token: "web"})
	testkit.NoError(t, err)
	options := local.Options{Folder: t.TempDir(), Logger: slog.New(slog.DiscardHandler)}
	process, err := local.NewWith(t.Context(), c, options)
	testkit.NoError(t, err)
	t.Cleanup(func() { _ = process.Close(t.Context()) }) // the context has ended
	await(t, "the definitions are cached", func() bool { _, err := os.Stat(filepath.Join(options.Folder, "definitions.json")); return err == nil })
	o.revoke("web")
	await(t, "the process goes offline", func() bool { return process.Status().Alone })
	if _, err := local.NewWith(t.Context(), c, options); err == nil {
		t.Error("cached definitions let a process start with a revoked token")
	}

	ann := client.Unit{Type: "user", ID: "ann"}
	testkit.NoError(t, process.Record(client.Event{Unit: ann, Type: "page_view"}))
	if c.SetToken("") == nil || c.SetToken("boss\n") == nil {
		t.Error("SetToken() accepts a malformed token")
	}
	testkit.NoError(t, c.SetToken("web-next"))
	await(t, "the process has a new lease", func() bool { s := process.Status(); return s.Leased && !s.Alone })
	testkit.NoError(t, process.Flush(t.Context()))
	o.want(200, "boss", "GET /v1/units/user/ann", "", "page_view")

	remote, err := client.New([]string{"http://xpd.example"}, nil)
	testkit.NoError(t, err)
	if _, barred := errors.AsType[*client.BarredError](remote.SetToken("boss")); !barred {
		t.Error("SetToken() accepts a token for an unencrypted connection")
	}
}

// logLines receives one log line per write, and drops lines when it is full.
type logLines chan string

func (l logLines) Write(p []byte) (int, error) {
	select {
	case l <- string(p):
	default:
	}
	return len(p), nil
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for timeout := time.After(revocationTimeout); !done(); {
		select {
		case <-tick.C:
		case <-timeout:
			t.Fatal("timed out waiting until ", what)
		}
	}
}
