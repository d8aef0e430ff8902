package cachefile_test

import (
	"context"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/xpd-platform/xpd/internal/cachefile"
)

// runFile runs the cache file of dir until the test ends. load returns the content once the writer is idle, or 0.
func runFile(t *testing.T, dir string) (f *cachefile.File[float64], load func() float64) {
	t.Helper()
	f = cachefile.New[float64](dir, slog.New(slog.DiscardHandler))
	go f.Run(t.Context())
	return f, func() (loaded float64) {
		synctest.Wait()
		f.Load(func(content float64, _ time.Time) error {
			loaded = content
			return nil
		})
		return loaded
	}
}

func TestFile_retriesAFailedWrite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "cache")
		if err := os.WriteFile(dir, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		f, load := runFile(t, dir)
		if f.Save(1); load() != 0 {
			t.Fatal("the write has succeeded, although a file is in the way of the directory")
		}
		if err := os.Remove(dir); err != nil {
			t.Fatal(err)
		}
		if time.Sleep(time.Second); load() != 1 {
			t.Error("the content is not cached a second after the directory became writable")
		}
	})
}

func TestFile_deletesContentThatItCannotReplace(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f, load := runFile(t, t.TempDir())
		if f.Save(1); load() != 1 {
			t.Fatal("the content is not cached")
		}
		if f.Save(math.NaN()); load() != 0 { // JSON cannot encode NaN.
			t.Error("the outdated content is still cached")
		}
	})
}

func TestFile_storesTheLastUpdatePrivately(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	f := cachefile.New[string](dir, slog.New(slog.DiscardHandler))
	f.Save("first")
	f.Save("last")
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	f.Run(ended)
	path := filepath.Join(dir, "definitions.json")
	text, _ := os.ReadFile(path)
	if info, err := os.Stat(path); err != nil || info.Mode() != 0o600 || string(text) != `"last"` {
		t.Errorf("the file has the content %s and the status %v, %v", text, info, err)
	}
}
