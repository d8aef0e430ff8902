package main

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
)

// The packaged configuration file is valid once its examples are uncommented.
func TestEdge_packagedConfiguration(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../packaging/edge/edge.yaml")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "edge.yaml")
	if err := os.WriteFile(path, regexp.MustCompile(`(?m)^#(\w)`).ReplaceAll(text, []byte("$1")), 0o600); err != nil {
		t.Fatal(err)
	}
	var c cli
	parser, err := newParser(&c)
	if err == nil {
		_, err = parser.Parse([]string{"edge", "--config", path})
	}
	if err != nil {
		t.Fatal(err)
	}
	if e := c.Edge; len(e.Server) != 3 || !slices.Contains(e.Listen, "unix:/run/xpd-edge/edge.sock") || e.Dir != "/var/lib/xpd-edge" || e.TokenFile == "" {
		t.Errorf("the file configures %+v", e)
	}
}

func TestEdge_rejectsBadFlags(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for flag, want := range map[string]string{
		"--lease=10ms":            "--lease must be between",
		"--timeout=0s":            "--timeout must be positive",
		"--max-spool-mb=0":        "--max-spool-mb must be between",
		"--cache-units=0":         "--cache-units must be at least 1",
		"--tls-cert=edge.crt":     "must be used together",
		"--tokens=" + file + "/x": "--tokens",
		"--dir=" + file:           "not a directory",
	} {
		args := []string{"edge", "--server=127.0.0.1:0", "--listen=127.0.0.1:0", "--dir=" + t.TempDir(), flag}
		if err := run(t.Context(), args, command.Streams{In: nil, Out: io.Discard, Err: io.Discard}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("xpd edge %s = %v, want an error with %q", flag, err, want)
		}
	}
}
