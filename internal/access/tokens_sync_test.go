package access_test

import (
	"context"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/xpd-platform/xpd/internal/access"
)

// Run reloads the token file after each change. While the file is invalid or missing, the previous tokens stay in effect.
func TestRun(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(dir, "tokens")
		token := newToken(t)
		write(t, path, "shop assign "+token.hash+"\n")
		var log guardFixture // The test uses the fixture only as a log writer.
		tokens, err := access.Open(path, slog.New(slog.NewTextHandler(&log, nil)))
		if err != nil {
			t.Fatal(err)
		}
		reg := prometheus.NewRegistry()
		h := access.New(access.Options{Tokens: tokens, Logger: slog.New(slog.DiscardHandler), Registry: reg}).Require(access.RoleAssign)(newOKHandler())
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- tokens.Run(ctx) }()

		valid := "shop assign " + token.hash + "\n"
		for _, step := range []struct {
			name   string
			change func() error
			want   int
			stale  float64
			logged string
		}{
			{"unchanged", func() error { return nil }, 200, 0, ""},
			{"revoked", func() error { _, err := access.Revoke(ctx, path, "shop"); return err }, 401, 0, "reloaded"},
			{"restored", func() error { return os.WriteFile(path, []byte(valid), 0o600) }, 200, 0, "reloaded"},
			{"empty", func() error { return os.WriteFile(path, nil, 0o600) }, 200, 1, "is empty"},
			{"only a comment", func() error { return os.WriteFile(path, []byte("#"), 0o600) }, 401, 0, "reloaded"},
			{"restored", func() error { return os.WriteFile(path, []byte(valid), 0o600) }, 200, 0, "reloaded"},
			{"broken", func() error { return os.WriteFile(path, []byte("shop"), 0o600) }, 200, 1, "line 1"},
			{"still broken", func() error { return nil }, 200, 1, ""},
			{"deleted", func() error { return os.Remove(path) }, 200, 1, "no such file"},
			{"another file", func() error { return os.WriteFile(path, []byte("eva dba "+hashA), 0o600) }, 401, 0, "reloaded"},
			{"world-writable", func() error { return os.Chmod(path, 0o666) }, 401, 1, "chmod go-w"},
			{"permissions repaired", func() error { return os.Chmod(path, 0o644) }, 401, 0, "reloaded"},
			{"replaced", func() error { return replaceFile(path, valid) }, 200, 0, "reloaded"},
			{"a named pipe", func() error { return replaceByPipe(path) }, 200, 1, "not a regular file"},
		} {
			before := len(log.logged())
			if err := step.change(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(1100 * time.Millisecond) // This is synctest's fake clock.
			synctest.Wait()
			if got := get(h, "Bearer "+token.text); got.Code != step.want {
				t.Errorf("%s: status %d, want %d", step.name, got.Code, step.want)
			}
			if got := log.logged()[before:]; (step.logged == "") != (got == "") || !strings.Contains(got, step.logged) || strings.Count(got, "\n") > 1 {
				t.Errorf("%s: logged %q, want one line with %q", step.name, got, step.logged)
			}
			want := strings.NewReader("# HELP xpd_access_tokens_stale 1 while the token file cannot be loaded and the previously loaded tokens stay in effect, otherwise 0.\n" +
				"# TYPE xpd_access_tokens_stale gauge\nxpd_access_tokens_stale " + map[float64]string{0: "0", 1: "1"}[step.stale] + "\n")
			if err := testutil.GatherAndCompare(reg, want, "xpd_access_tokens_stale"); err != nil {
				t.Errorf("%s: %v", step.name, err)
			}
		}
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run() = %v, want nil", err)
		}
	})
}

func newOKHandler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) })
}
