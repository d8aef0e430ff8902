package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
)

func TestHostFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "pgctl.yaml")
	read := func(text string) (clientflags.Flags, error) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return command.WithHostFile(clientflags.Flags{Server: []string{"127.0.0.1:8300"}, TokenFile: "mine"}, path)
	}
	got, err := read("server: [a, b]\nca: ca.crt\ntoken-file: operator\n")
	if diff := cmp.Diff(clientflags.Flags{Server: []string{"a", "b"}, CA: "ca.crt", TokenFile: "mine"}, got); err != nil || diff != "" {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
	if _, err := read("servers: [a]\n"); err == nil || !strings.Contains(err.Error(), path) {
		t.Errorf("a misspelt name gives %v", err)
	}
}

func TestHostFile_ignoredWithExplicitServer(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]bool{"status": false, "--server 127.0.0.1:8300 status": true, "status --server=other": true} {
		cmd, err := kong.Must(&cli{}, kong.Vars(clientflags.Vars(command.TokenEnv))).Parse(strings.Fields(args))
		if err != nil {
			t.Fatal(err)
		}
		if got := command.HasExplicitServer(cmd); got != want {
			t.Errorf("pgctl %s names a server: %t, want %t", args, got, want)
		}
	}
}
