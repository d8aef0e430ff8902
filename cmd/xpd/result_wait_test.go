package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/reportcmd"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// onWrite is a writer that passes each write to a function.
type onWrite func(string)

func (f onWrite) Write(p []byte) (int, error) {
	f(string(p))
	return len(p), nil
}

func respondEarly(o *api.Options) { o.ReportTimeout = 100 * time.Millisecond }

func TestResultWait_showsProgress(t *testing.T) {
	t.Parallel()
	s := newBuyers(t, 4, "", respondEarly, apitest.StoreResults)
	for _, commandLine := range []string{"report button", "report button --recompute", "report button --history", "series"} {
		release := apitest.BlockReports(t, s.pool)
		var out bytes.Buffer
		var progress string
		stderr := onWrite(func(text string) { progress += text; release() })
		err := run(t.Context(), append(strings.Fields(commandLine), "--json", "--server", s.URL), command.Streams{Out: &out, Err: stderr})
		if release(); err != nil || !json.Valid(out.Bytes()) || !strings.Contains(progress, "waiting for the result") {
			t.Errorf("xpd %s = %v, with stdout %.100q and stderr %q", commandLine, err, &out, progress)
		}
	}
}

func TestStoredResult_showsItsAge(t *testing.T) {
	t.Parallel()
	s := newBuyers(t, 4, "", apitest.StoreResults)
	for _, commandLine := range []string{"report button --history", "series --experiment button"} {
		hasNote := func(flags ...string) bool {
			var stdout, stderr bytes.Buffer
			if err := run(t.Context(), append(strings.Fields(commandLine+" --server "+s.URL), flags...), command.Streams{Out: &stdout, Err: &stderr}); err != nil {
				t.Fatal(err)
			}
			return strings.Contains(stderr.String(), "stored result with data as of")
		}
		hasNote()
		if _, err := s.pool.Exec(t.Context(), `UPDATE report_result SET result = result::jsonb || '{"generated_at": "2020-01-01T00:00:00Z"}', facts = NULL`); err != nil {
			t.Fatal(err)
		}
		if stored, recomputed := hasNote(), hasNote("--recompute"); !stored || recomputed {
			t.Errorf("xpd %s notes the age of the stored result: %t, and of the recomputed result: %t", commandLine, stored, recomputed)
		}
	}
}

func TestStoredResult_saysThatNewerDataExists(t *testing.T) {
	t.Parallel()
	s := newBuyers(t, 4, "", apitest.StoreResults)
	for i, commandLine := range []string{"report button", "report button --history --csv", "series --experiment button"} {
		hasNotice := func(flags ...string) bool {
			var out bytes.Buffer
			if err := run(t.Context(), append(strings.Fields(commandLine+" --server "+s.URL), flags...), command.Streams{Out: &out, Err: &out}); err != nil {
				t.Fatal(err)
			}
			return strings.Contains(out.String(), "Newer data exists")
		}
		before := hasNotice()
		visit := experiment.Event{ID: experiment.EventID{byte(i + 1)}, Unit: experiment.Unit{Type: "user", ID: "eva"}, Type: "visit", OccurredAt: time.Now()}
		if _, err := s.Store.ImportEvents(t.Context(), []experiment.Event{visit}); err != nil {
			t.Fatal(err)
		}
		if after, recomputed := hasNotice(), hasNotice("--recompute"); before || !after || recomputed {
			t.Errorf("xpd %s has the notice before an import: %t, after the import: %t, and with --recompute: %t", commandLine, before, after, recomputed)
		}
	}
}

func TestResultWait_onlyAnExplicitTimeoutEndsTheWait(t *testing.T) {
	t.Parallel()
	s := newBuyers(t, 4, "", respondEarly, apitest.StoreResults)
	release := apitest.BlockReports(t, s.pool)
	err := run(t.Context(), []string{"report", "button", "--timeout", "2s", "--server", s.URL}, command.Streams{Out: io.Discard, Err: io.Discard})
	if err == nil || !strings.Contains(err.Error(), "continues on the cluster") {
		t.Errorf("with --timeout: got %v, want a message that the computation continues", err)
	}

	service, err := client.New([]string{s.URL}, nil)
	if err != nil {
		t.Fatal(err)
	}
	byDefault := reportcmd.ResultWait{Timeout: 4 * time.Second}
	defer time.AfterFunc(byDefault.Timeout+time.Second, release).Stop()
	r, err := reportcmd.AwaitResult(t.Context(), byDefault, io.Discard, func(ctx context.Context) (content.Report, error) { return service.Report(ctx, "button") })
	if err != nil || r.Exposed() != 4 {
		t.Errorf("with the default timeout: got %d units and %v, want the report", r.Exposed(), err)
	}
}

func TestResultWait_unavailableCluster(t *testing.T) {
	t.Parallel()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
		_ = json.NewEncoder(w).Encode(client.Problem{Type: client.ProblemUnavailable, Title: "No primary", Detail: "the request may or may not have taken effect"})
	}))
	defer node.Close()
	service, err := client.New([]string{node.URL}, nil)
	if err != nil {
		t.Fatal(err)
	}
	_, err = reportcmd.AwaitResult(t.Context(), reportcmd.ResultWait{Timeout: 2 * time.Second}, io.Discard, func(ctx context.Context) (content.Report, error) { return service.Report(ctx, "button") })
	if want := "no result within --timeout (2s): No primary. Check --server, and run pgctl status"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %q", err, want)
	}
}
