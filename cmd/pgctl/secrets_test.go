package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestSettings_keyInACommandIsHidden(t *testing.T) {
	t.Parallel()
	const command = `AWS_SECRET_ACCESS_KEY="hush hush" wal-g wal-push %p`
	n := newHealthyNode(t)
	n.running = []pgcluster.RunningSetting{{Name: "archive_command", Value: command + " -v", Written: command + " -v"}}
	url := serveNode(t, n)
	runJSON := func(args ...string) string {
		var out strings.Builder
		exitCode(run(t.Context(), append([]string{"--json", "--server", url}, args...), nil, &out, &out), &out)
		return out.String()
	}
	set := func(value string) string { return runJSON("settings", "set", "--no-wait", "archive_command="+value) }
	answer := httptest.NewRecorder()
	n.newRouter().ServeHTTP(answer, httptest.NewRequest(http.MethodGet, url+"/v1/node-settings", nil))
	for _, got := range []string{set(command), runJSON("settings"), runJSON("history"), runJSON("audit"), answer.Body.String()} {
		if strings.Contains(got, "hush") || !strings.Contains(got, "KEY=(hidden) wal-g") {
			t.Errorf("got %s, want the command without its key", got)
		}
	}
	if got := set("AWS_SECRET_ACCESS_KEY=(hidden) wal-g wal-push %p"); strings.Contains(got, "pgctl: refused") {
		t.Errorf("the redacted value cannot be set again: %s", got)
	}
	if got := set("AWS_SECRET_ACCESS_KEY=(hidden) other"); !strings.Contains(got, "pgctl: refused") {
		t.Errorf("a different command with a redacted key was accepted: %s", got)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if got := n.state.Settings.Postgres["archive_command"]; got != command {
		t.Errorf("nodes get %q, want %q", got, command)
	}
}
