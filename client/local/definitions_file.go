package local

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

const (
	definitionsFileName = "definitions.json"
	touchInterval       = time.Minute // how often the file's modification time records that the definitions are still current
)

// savedDefinitions is the content of the definitions file.
type savedDefinitions struct {
	Form        int                  `json:"form"` // the version of the lease protocol that the writer used
	Version     int64                `json:"version"`
	Definitions *experiment.Portable `json:"definitions"`
}

// definitionsFile caches the latest definitions in Options.Folder, for a process that starts during an outage. Its
// modification time is when a node last confirmed the definitions.
type definitionsFile struct {
	path    string
	logger  *slog.Logger
	updates chan savedDefinitions // holds the latest update that is not saved yet

	// Only the goroutine that renews the lease uses these fields.
	latest      savedDefinitions
	confirmedAt time.Time
}

func newDefinitionsFile(dir string, logger *slog.Logger) *definitionsFile {
	if abs, err := filepath.Abs(dir); err == nil { // the process may change its working directory
		dir = abs
	}
	return &definitionsFile{path: filepath.Join(dir, definitionsFileName), logger: logger, updates: make(chan savedDefinitions, 1)}
}

// load returns a view of the cached definitions, or nil if there are no usable definitions. The view has no lease, so it
// enrolls no unit.
func (f *definitionsFile) load(ctx context.Context, rules *ruleCache) *view {
	v, err := f.read(rules)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.logger.WarnContext(ctx, "xpd: ignoring the cached definitions; the file is replaced when a node responds", "file", f.path, "error", err)
	}
	return v
}

func (f *definitionsFile) read(rules *ruleCache) (*view, error) {
	info, err := os.Stat(f.path)
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(f.path)
	if err != nil {
		return nil, err
	}
	var saved savedDefinitions
	switch err := json.Unmarshal(text, &saved); {
	case err != nil:
		return nil, err
	case saved.Form > experiment.LeaseForm:
		return nil, errors.New("a newer SDK wrote the file, and this SDK might misinterpret the definitions")
	case saved.Definitions == nil:
		return nil, errors.New("the file has no definitions")
	}
	snap, err := rules.snapshot(saved.Definitions, saved.Version)
	if err != nil {
		return nil, err
	}
	return &view{snap: snap, since: time.Now(), renewedAt: info.ModTime(), fromCache: true}, nil
}

// confirm notes a successful renewal. It returns immediately, so that a slow disk does not delay the lease.
func (f *definitionsFile) confirm(g experiment.Grant) {
	if g.Definitions != nil {
		f.latest = savedDefinitions{experiment.LeaseForm, g.Version, g.Definitions}
	} else if time.Since(f.confirmedAt) < touchInterval {
		return
	}
	f.confirmedAt = time.Now()
	select {
	case <-f.updates: // the new update replaces an unsaved update
	default:
	}
	f.updates <- f.latest
}

// saveUpdates saves the updates until ctx ends, and then saves any remaining update.
func (f *definitionsFile) saveUpdates(ctx context.Context) {
	var saved savedDefinitions
	for ctx.Err() == nil || len(f.updates) > 0 {
		select {
		case <-ctx.Done():
		case next := <-f.updates:
			if next == saved && os.Chtimes(f.path, time.Time{}, time.Now()) == nil {
				continue
			}
			if err := f.write(next); err != nil {
				f.logger.WarnContext(ctx, "xpd: could not cache the definitions, so a restart during an outage may serve outdated values", "error", err)
				continue
			}
			saved = next
		}
	}
}

// write replaces the file atomically. Only the owner can read the file, because the definitions contain the salts.
func (f *definitionsFile) write(d savedDefinitions) error {
	dir := filepath.Dir(f.path)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	temp, err := os.CreateTemp(dir, definitionsFileName+".*.tmp")
	if err != nil {
		return err
	}
	if err = errors.Join(json.NewEncoder(temp).Encode(d), temp.Sync(), temp.Close()); err == nil {
		err = os.Rename(temp.Name(), f.path)
	}
	if err != nil {
		_ = os.Remove(temp.Name()) // a leftover file is harmless
		return fmt.Errorf("write %s: %w", f.path, err)
	}
	return nil
}
