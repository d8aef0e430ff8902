package postmaster

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
)

func newLoggingPostmaster(dir string) *Postmaster {
	return New(Options{Log: filepath.Join(dir, "postgres.log")}, slog.New(slog.DiscardHandler))
}

// Log rotation works while the server keeps the log file open.
func TestTrimLog(t *testing.T) {
	t.Parallel()
	p := newLoggingPostmaster(t.TempDir())
	path := p.opts.Log
	if err := p.trimLog(8); err != nil {
		t.Errorf("without a log: %v", err)
	}
	server, err := p.openLog()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	for _, step := range []struct{ writes, log, rotated string }{
		{"12345678", "12345678", ""},
		{"9", "", "123456789"},
		{"new", "new", "123456789"},
		{" and newer", "", "new and newer"},
	} {
		if _, err := server.WriteString(step.writes); err != nil {
			t.Fatal(err)
		}
		if err := p.trimLog(8); err != nil {
			t.Fatal(err)
		}
		log, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		rotated, err := os.ReadFile(path + ".1")
		if err != nil && !os.IsNotExist(err) {
			t.Fatal(err)
		}
		if string(log) != step.log || string(rotated) != step.rotated {
			t.Errorf("after %q: log %q, rotated log %q, want %q and %q", step.writes, log, rotated, step.log, step.rotated)
		}
	}
}

// A mark finds the lines that are logged after a rotation.
func TestMark_afterTrim(t *testing.T) {
	t.Parallel()
	p := newLoggingPostmaster(t.TempDir())
	server, err := p.openLog()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	if _, err := server.WriteString("has already been removed\n"); err != nil {
		t.Fatal(err)
	}
	mark := p.MarkLog()
	if err := p.trimLog(8); err != nil {
		t.Fatal(err)
	}
	if _, err := server.WriteString("requested timeline\n"); err != nil {
		t.Fatal(err)
	}
	if !mark.Contains("requested timeline") || mark.Contains("has already been removed") {
		t.Errorf("since the mark: %q", mark.read())
	}
}
