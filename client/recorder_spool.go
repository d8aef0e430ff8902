package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// Each line of a segment file has one of these kinds, a space, and the entry's JSON in the format of the API.
const (
	kindEvent    = "event"
	kindExposure = "exposure"
	// A decision is an assignment that was made by local evaluation.
	kindDecision = "decision"
)

const (
	segmentSuffix = ".xpd-queue"
	segmentLines  = 1000 // the maximum number of entries in a segment file
)

// spool stores a Recorder's entries on disk in append-only segment files. A file is removed once all of its entries
// have been delivered or dropped. The spool does not record which entries are finished, because sending an entry twice
// is harmless.
//
// A process locks each of its files, so any process may adopt and send an unlocked file.
type spool struct {
	dir    string
	logger *slog.Logger

	mu       sync.Mutex
	segments map[*segment]bool // the open segments; true if written since the last sync
	current  *segment          // receives new entries; nil until the next write
	failing  bool              // the last write failed, and the failure was logged
}

// segment is one file of a spool. It counts the lines written (lines) and the entries that are not yet delivered or
// dropped (pending).
type segment struct {
	*os.File

	lines, pending int
}

// openSpool creates dir if necessary, and returns an error if files cannot be created there.
func openSpool(dir string, logger *slog.Logger) (*spool, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	f := &spool{dir: dir, logger: logger, segments: map[*segment]bool{}}
	var err error
	f.current, err = f.createSegment()
	return f, err
}

// createSegment creates and locks a file whose name sorts after the earlier files.
func (f *spool) createSegment() (*segment, error) {
	file, err := os.CreateTemp(f.dir, time.Now().UTC().Format("20060102T150405.000000000")+"-*"+segmentSuffix)
	if err != nil {
		return nil, err
	}
	s := &segment{File: file}
	if err := lockFile(file); err != nil {
		f.remove(s)
		return nil, fmt.Errorf("lock %s: %w", file.Name(), err)
	}
	f.segments[s] = false
	return s, nil
}

// write appends an entry and returns its segment. If writing fails, it logs the error and returns nil, because the
// entry can still be sent from memory.
func (f *spool) write(kind string, text []byte) *segment {
	f.mu.Lock()
	defer f.mu.Unlock()
	var err error
	if f.current == nil || f.current.lines == segmentLines {
		f.current, err = f.createSegment()
	}
	s := f.current
	if err == nil {
		_, err = fmt.Fprintf(s, "%s %s\n", kind, text)
	}
	if err != nil && !f.failing {
		f.logger.Error("xpd: could not write to the queue directory; events are queued in memory only", "error", err)
	}
	if f.failing = err != nil; f.failing {
		if f.current = nil; s != nil && s.pending == 0 { // never append after a partial line
			f.remove(s)
		}
		return nil
	}
	s.lines, s.pending, f.segments[s] = s.lines+1, s.pending+1, true
	return s
}

// release marks one entry of s as finished, and removes s after its last entry.
func (f *spool) release(s *segment) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if s.pending--; s.pending == 0 {
		f.remove(s)
	}
}

// remove closes and deletes the file of s. The caller must hold f.mu once the spool is in use.
func (f *spool) remove(s *segment) {
	if f.current == s {
		f.current = nil
	}
	delete(f.segments, s)
	_ = s.Close()           // the contents are no longer needed
	_ = os.Remove(s.Name()) // at worst, the entries are sent again
}

// adoptOrphans takes over the files that no process has locked, and returns their entries by kind, oldest first.
func (f *spool) adoptOrphans() map[string][]entry {
	found := map[string][]entry{}
	files, err := os.ReadDir(f.dir)
	if err != nil {
		f.logger.Error("xpd: could not read the queue directory", "error", err)
	}
	for _, file := range files {
		if !strings.HasSuffix(file.Name(), segmentSuffix) {
			continue
		}
		s, text, err := claimSegment(filepath.Join(f.dir, file.Name()))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			f.logger.Error("xpd: could not read a queue file", "error", err)
		}
		if s == nil {
			continue
		}
		for line := range bytes.Lines(text) {
			kind, value, _ := bytes.Cut(bytes.TrimSpace(line), []byte(" "))
			if !json.Valid(value) || !slices.Contains([]string{kindEvent, kindExposure, kindDecision}, string(kind)) {
				f.logger.Warn("xpd: skipping an incomplete line in a queue file", "file", s.Name())
				continue
			}
			found[string(kind)], s.pending = append(found[string(kind)], entry{value, s}), s.pending+1
		}
		f.mu.Lock()
		if f.segments[s] = false; s.pending == 0 {
			f.remove(s)
		}
		f.mu.Unlock()
	}
	return found
}

// claimSegment locks and reads a file. It returns a nil segment if another Recorder owns the file, or if the file is
// empty and less than an hour old.
func claimSegment(path string) (*segment, []byte, error) {
	info, err := os.Stat(path)
	if err != nil || info.Size() == 0 && time.Since(info.ModTime()) < time.Hour { // the creator may be about to lock the file
		return nil, nil, err
	}
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, nil, err
	}
	if lockFile(file) != nil {
		return nil, nil, file.Close()
	}
	text, err := io.ReadAll(file)
	if err != nil {
		return nil, nil, errors.Join(err, file.Close())
	}
	return &segment{File: file}, text, nil
}

// syncPeriodically syncs the written files in the background until ctx ends, so that callers of Record never wait for
// fsync.
func (f *spool) syncPeriodically(ctx context.Context, interval time.Duration) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for ctx.Err() == nil {
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
		if err := f.sync(); err != nil {
			f.logger.ErrorContext(ctx, "xpd: could not sync the queue files; queued events may be lost in a power failure", "error", err)
		}
	}
}

// sync calls fsync on the files that were written since the last sync, and on the directory.
func (f *spool) sync() error {
	f.mu.Lock()
	var written []*segment
	for s, dirty := range f.segments {
		if dirty {
			written, f.segments[s] = append(written, s), false
		}
	}
	f.mu.Unlock()
	if len(written) == 0 {
		return nil
	}
	var failed error
	for _, s := range written {
		if err := s.Sync(); err != nil && !errors.Is(err, os.ErrClosed) { // a closed segment is already finished
			failed = err
		}
	}
	if dir, err := os.Open(f.dir); err == nil {
		_ = dir.Sync() // not every system can sync a directory
		_ = dir.Close()
	}
	return failed
}

// close closes all files. Files with unfinished entries remain for the next Recorder.
func (f *spool) close() {
	err := f.sync()
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range slices.Collect(maps.Keys(f.segments)) {
		if s.pending == 0 {
			f.remove(s)
			continue
		}
		err = errors.Join(err, s.Close())
	}
	if err != nil {
		f.logger.Error("xpd: could not sync the queue files; queued events may be lost in a power failure", "error", err)
	}
}
