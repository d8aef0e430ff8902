package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/nodecmd"
)

// TestRunConfig parses the packaged configuration file with all its examples uncommented.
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
	parser, err := kong.New(&c, kong.Vars(clientflags.Vars(command.TokenEnv)))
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

// The manual's example parses as printed, and also with a byte order mark and CRLF line endings.
func TestRunConfig_notify(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/operations/notifications.md")
	if err != nil {
		t.Fatal(err)
	}
	_, example, _ := strings.Cut(string(page), "```yaml\n")
	example, _, _ = strings.Cut(example, "```")
	read := func(text string) (nodecmd.Run, error) {
		path := filepath.Join(t.TempDir(), "xpd.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var c cli
		_, err := kong.Must(&c, kong.Vars(clientflags.Vars(command.TokenEnv))).Parse([]string{"run", "--config", path, "--node=n", "--cluster=c", "--dir=d", "--secret-file=s"})
		return c.Run, err
	}
	for _, text := range []string{example, "\ufeff" + strings.ReplaceAll(example, "\n", "\r\n")} {
		if r, err := read(text); err != nil || len(r.Notify.List) != 5 || r.NotifyAs != "shop-eu" {
			t.Errorf("read %+v: %v", r.Notify, err)
		}
	}
	for text, want := range map[string]string{
		"notify:\n  ops:\n    slack: https://chat.example/SECRET\n": "xpd.yaml:1: notify: --notify: ops: slack: expected the name of a credential",
		"notify: https://chat.example/SECRET\n":                     "receivers by name",
		"notify:\n  ops: {slack: a}\n  ops: {slack: b}\n":           "xpd.yaml:3: ops: duplicate key",
	} {
		if _, err := read(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
