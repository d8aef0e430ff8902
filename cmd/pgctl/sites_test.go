package main

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/cmd/internal/clihelp"
	"github.com/xpd-platform/xpd/cmd/internal/version"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
)

// commandScopes lists every command with the sites that it covers. Arguments follow a colon.
var commandScopes = map[siteScope][]string{
	scopeOneSite: {
		"status", "why", "doctor", "top", "history", "audit", "notify show", "notify test",
		"switchover", "plan: failover", "pause: --for 1m --reason test", "resume", "failover: --accept-data-loss",
		"node add: e3=127.0.0.1", "node remove: e2", "node replace: e2 e3=127.0.0.1", "node set: e2 nosync",
		"restart: --all", "maintenance: e2 --for 1m", "fence: e2", "unfence: e2", "reclone: e2", "release: e1",
		"settings show", "settings diff", "settings set: --k 1", "upgrade",
		"tune show", "tune explain: work_mem", "tune queries", "tune checks", "tune facts", "tune history",
	},
	scopeBothSites: {
		"dsn", "psql", "lost-writes", "pools list", "pools pause: shop", "pools resume", "pools reconnect",
		"backup list", "backup set", "backup create", "backup test", "backup cancel", "backup kit: kit.tar", "backup disable", "restore: --latest --database shop",
		"settings set: work_mem=8MB", "apply: -f sites_test.go", "export", "hba list", "hba add: rule", "hba remove: rule", "tune apply", "tune confirm", "tune undo",
	},
	scopeNamed:     {"site status", "site add: w1=127.0.0.1", "site remove", "site switchover", "site promote"},
	scopeNoCluster: {"restore: --latest --to copy", "completion: bash", "version", "__complete"},
}

func TestSites_everyCommandHasAScope(t *testing.T) {
	t.Parallel()
	var listed []string
	for want, lines := range commandScopes {
		for _, line := range lines {
			name, args, _ := strings.Cut(line, ":")
			listed = append(listed, name)
			parser, err := newTestParser(kong.Writers(io.Discard, io.Discard))
			if err != nil {
				t.Fatal(err)
			}
			if parsed, err := parser.Parse(strings.Fields(name + args)); version.Printed(err) {
				continue // The parser has already run the command.
			} else if err != nil {
				t.Errorf("pgctl %s: %v", line, err)
			} else if got := findSiteScope(parsed.Selected()); got != want {
				t.Errorf("pgctl %s has the scope %q, want %q", line, got, want)
			}
		}
	}
	parser, err := newTestParser()
	if err != nil {
		t.Fatal(err)
	}
	for _, leaf := range parser.Model.Leaves(false) {
		if name := strings.Join(clihelp.CommandWords(leaf), " "); !slices.Contains(listed, name) {
			t.Errorf("pgctl %s is not in commandScopes: decide whether the command covers one site or both", name)
		}
	}
}

func TestSites_noteGoesToStandardError(t *testing.T) {
	t.Parallel()
	const onlyEast = "Note: this command covers only site east. Site west is "
	for name, c := range map[string]struct {
		command string
		prepare func(*fakeSites)
		want    string
	}{
		"one site":                {"history --json", func(*fakeSites) {}, onlyEast + "at 127.0.0.1:"},
		"both sites":              {"dsn --json", func(*fakeSites) {}, ""},
		"both sites without link": {"dsn --json", func(f *fakeSites) { f.unreachable = true }, onlyEast + "unreachable."},
		"no second site":          {"history --json", func(f *fakeSites) { f.term = 0 }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFakeSites(t)
			c.prepare(f)
			got := pgctl(t.Context(), f.addresses["e1"], nil, strings.Fields(c.command)...)
			notes := strings.Join(strings.Fields(got.err), " ")
			if got.code != exitcode.OK || strings.Contains(got.out, "Note") || !strings.HasPrefix(notes, c.want) || strings.Count(notes, "Note") != strings.Count(c.want, "Note") {
				t.Errorf("%swant the note %q", got.transcript(c.command), c.want)
			}
		})
	}
}

func TestSites_poolsFailWithoutActiveSite(t *testing.T) {
	t.Parallel()
	cutLink := func(f *fakeSites) { f.unreachable = true }
	siteCase{servers: "w1", command: "pools pause -y shop", prepare: cutLink, code: exitcode.Failed, want: "e1: the active site east is unreachable", changes: "west"}.check(t)
	siteCase{servers: "e1", command: "pools resume", prepare: cutLink, want: "covers only site east", changes: "east"}.check(t)
}

func TestInterrupt_beforeAnyChange(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]string{"site switchover -y": "interrupted, and nothing was changed", "restore --latest --database shop": "the live data is unchanged"} {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if got := pgctl(ctx, newFakeSites(t).addresses["e1"], nil, strings.Fields(command)...); !strings.Contains(got.err, want) {
			t.Errorf("%swant %q", got.transcript(command), want)
		}
	}
}

// cancelingWriter cancels a context at its first write.
type cancelingWriter struct {
	text   atomic.Value
	cancel context.CancelFunc
}

func (w *cancelingWriter) Write(p []byte) (int, error) {
	w.text.CompareAndSwap(nil, string(p))
	w.cancel()
	return len(p), nil
}

func TestChange_reportsWaitForLeader(t *testing.T) {
	t.Parallel()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/problem+json")
		if r.Method != http.MethodGet {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		_, _ = w.Write([]byte(`{"type": "/problems/no-leader", "title": "No leader", "status": 503}`))
	}))
	defer srv.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	errOut := &cancelingWriter{cancel: cancel}
	err := run(ctx, []string{"--server", srv.URL, "--timeout", "20s", "node", "remove", "-y", "n2"}, nil, errOut, errOut)
	if text, _ := errOut.text.Load().(string); !strings.Contains(text, "waiting for the cluster to accept the request") {
		t.Errorf("pgctl printed %q and ended with %v", text, err)
	}
}

func TestNodeAdd_continuesForSameNode(t *testing.T) {
	t.Parallel()
	got := pgctl(t.Context(), serveNode(t, newHealthyNode(t)), nil, "node", "add", "n2=127.0.0.1:3:4:5433")
	if got.code != exitcode.OK || !strings.Contains(got.out, "n2 is already a member") {
		t.Error(got.transcript("node add"))
	}
}
