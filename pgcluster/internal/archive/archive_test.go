package archive

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5"
)

func TestArchiveFiles_dropsAFileOnlyIfOthersAreAcceptedMeanwhile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a := &Archive{
		Data: dir, SpoolDir: dir, Environ: os.Environ, Log: slog.New(slog.DiscardHandler),
		Primary: func(context.Context, func(context.Context, *pgx.Conn) error) error { return errors.New("unreachable") },
	}
	retries := retryState{failures: map[string]fileFailures{}}
	// attempt spools the named files, runs the command for them, and reports whether the first one remains.
	attempt := func(command string, names ...string) bool {
		for _, name := range names {
			if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		err := a.archiveFiles(t.Context(), command, &retries, names)
		_, statErr := os.Stat(filepath.Join(dir, names[0]))
		if remains := statErr == nil; remains != (err != nil) {
			t.Errorf("%v remains: %v, but the error is %v", names[0], remains, err)
		}
		return statErr == nil
	}
	if attempt("true", "earlier") {
		t.Fatal("an accepted file remains")
	}
	for range 2 * maxTries {
		if !attempt("false", "wal") {
			t.Fatal("a file was dropped during an outage of the archive")
		}
	}
	attempt("test %f = later", "wal", "later")
	if attempt("false", "wal") {
		t.Error("a refused file remains although the archive accepts later files")
	}
}
