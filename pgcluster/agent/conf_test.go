package agent

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
)

// idleNodeOptions returns valid options for a node without a data directory.
func idleNodeOptions(t *testing.T) Options {
	t.Helper()
	return Options{
		Node: "n1", Members: []pgcluster.Member{{ID: "n1", Host: "127.0.0.1", PGPort: 5432}},
		Dir: t.TempDir(), BinDir: pgtest.BinDir(t), OSUser: "postgres", Secrets: Secrets{"a", "b", "c"},
		Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
	}
}

func TestNew_refusesBadOptions(t *testing.T) {
	t.Parallel()
	deep := filepath.Join(t.TempDir(), strings.Repeat("x", 100))
	if err := os.Mkdir(deep, 0o700); err != nil {
		t.Fatal(err)
	}
	tests := []struct {
		name   string
		change func(*Options)
		want   string
	}{
		{"unknown node", func(o *Options) { o.Node = "n9" }, "not among the members"},
		{"no secret", func(o *Options) { o.Secrets.Service = "" }, "secret"},
		{"secret of two lines", func(o *Options) { o.Secrets.Admin = "a\nb" }, "secret"},
		{"managed setting", func(o *Options) { o.Settings = map[string]string{"fsync": "off"} }, "managed"},
		{"setting that ends the line", func(o *Options) { o.Settings = map[string]string{"a\nb": "c"} }, "setting name"},
		{"no PostgreSQL", func(o *Options) { o.BinDir = deep }, "cannot run PostgreSQL"},
		{"socket path too long", func(o *Options) { o.Dir = deep }, "socket"},
		{"broken state", func(o *Options) { o.Dir = writeBrokenState(t) }, "agent state"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			o := idleNodeOptions(t)
			tt.change(&o)
			if _, err := New(o); err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("New() = %v, want an error with %q", err, tt.want)
			}
		})
	}
}

func writeBrokenState(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "agent.json"), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestQuoteLiteral(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{"a": "'a'", "a'b": "'a''b'", `a\'b`: ` E'a\\''b'`} {
		if got := quoteLiteral(in); got != want {
			t.Errorf("quoteLiteral(%q) = %s, want %s", in, got, want)
		}
	}
}
