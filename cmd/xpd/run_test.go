package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
)

// TestRunConfig reads the file of the package with all that it suggests filled in.
func TestRunConfig(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../packaging/xpd.yaml")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "xpd.yaml")
	suggested := regexp.MustCompile(`(?m)^#([a-z-]+: )`).ReplaceAllString(string(text), "$1")
	if err := os.WriteFile(path, []byte(suggested), 0o600); err != nil {
		t.Fatal(err)
	}
	var c cli
	parser, err := kong.New(&c, kong.Vars(clientflags.Vars(tokenEnv)))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := parser.Parse([]string{"run", "--config", path, "--node", "n2"}); err != nil {
		t.Fatal(err)
	}
	if r := c.Run; r.Node != "n2" || r.Dir != "/var/lib/xpd" || strings.Count(r.Cluster, ":5433") != 3 || r.TLSDir == "" || r.HealthListen == "" {
		t.Errorf("read: %+v", r)
	}
}
