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

// A line of a file is one of these words, a blank, and JSON as the service takes it.
const (
	kindEvent    = "event"
	kindExposure = "exposure"
	kindDecision = "decision"
)

const (
	segmentSuffix = ".xpd-queue"
	segmentLines  = 1000
)

// folder keeps the entries of a Recorder in files that are only appended to, and removed once all
// their entries are done with. Which of them are is not written down: to send one again does no harm.
//
// A process holds a lock on each of its files, so a file without one is anybody's to send.
type folder struct {
	dir    string
	logger *slog.Logger

	mu      sync.Mutex
	held    map[*segment]bool // true: it was written to since it was synced
	current *segment          // takes new entries; nil: none does yet
	failing bool
}

type segment struct {
	*os.File

	lines, waiting int
}

// openFolder returns an error unless files can be made in dir.
func openFolder(dir string, logger *slog.Logger) (*folder, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	f := &folder{dir: dir, logger: logger, held: map[*segment]bool{}}
	var err error
	f.current, err = f.create()
	return f, err
}

// create makes a file whose name sorts after the earlier ones.
func (f *folder) create() (*segment, error) {
	file, err := os.CreateTemp(f.dir, time.Now().UTC().Format("20060102T150405.000000000")+"-*"+segmentSuffix)
	if err != nil {
		return nil, err
	}
	s := &segment{File: file}
	if err := lock(file); err != nil {
		f.remove(s)
		return nil, fmt.Errorf("lock %s: %w", file.Name(), err)
	}
	f.held[s] = false
	return s, nil
}

// write returns the file that has the entry now, or nil: a full disk is no reason not to send it.
func (f *folder) write(kind string, text []byte) *segment {
	f.mu.Lock()
	defer f.mu.Unlock()
	var err error
	if f.current == nil || f.current.lines == segmentLines {
		f.current, err = f.create()
	}
	s := f.current
	if err == nil {
		_, err = fmt.Fprintf(s, "%s %s\n", kind, text)
	}
	if err != nil && !f.failing {
		f.logger.Error("xpd: events wait in memory only", "error", err)
	}
	if f.failing = err != nil; f.failing {
		if f.current = nil; s != nil && s.waiting == 0 { // nothing may follow half a line
			f.remove(s)
		}
		return nil
	}
	s.lines, s.waiting, f.held[s] = s.lines+1, s.waiting+1, true
	return s
}

// release notes that an entry of s is done with.
func (f *folder) release(s *segment) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if s.waiting--; s.waiting == 0 {
		f.remove(s)
	}
}

func (f *folder) remove(s *segment) {
	if f.current == s {
		f.current = nil
	}
	delete(f.held, s)
	_ = s.Close()           // nothing in it is needed
	_ = os.Remove(s.Name()) // or it is sent once more
}

// adopt returns the entries of the files that nobody holds by their kind, the oldest first.
func (f *folder) adopt() map[string][]entry {
	found := map[string][]entry{}
	files, err := os.ReadDir(f.dir)
	if err != nil {
		f.logger.Error("xpd: the folder of events cannot be read", "error", err)
	}
	for _, file := range files {
		if !strings.HasSuffix(file.Name(), segmentSuffix) {
			continue
		}
		s, text, err := claim(filepath.Join(f.dir, file.Name()))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			f.logger.Error("xpd: a file of events cannot be read", "error", err)
		}
		if s == nil {
			continue
		}
		for line := range bytes.Lines(text) {
			kind, value, _ := bytes.Cut(bytes.TrimSpace(line), []byte(" "))
			if !json.Valid(value) || !slices.Contains([]string{kindEvent, kindExposure, kindDecision}, string(kind)) {
				f.logger.Warn("xpd: a line is left out that was not written to its end", "file", s.Name())
				continue
			}
			found[string(kind)], s.waiting = append(found[string(kind)], entry{value, s}), s.waiting+1
		}
		f.mu.Lock()
		if f.held[s] = false; s.waiting == 0 {
			f.remove(s)
		}
		f.mu.Unlock()
	}
	return found
}

// claim locks and reads a file. It returns none if that is another's.
func claim(path string) (*segment, []byte, error) {
	info, err := os.Stat(path)
	if err != nil || info.Size() == 0 && time.Since(info.ModTime()) < time.Hour { // its maker may be about to lock it
		return nil, nil, err
	}
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, nil, err
	}
	if lock(file) != nil {
		return nil, nil, file.Close()
	}
	text, err := io.ReadAll(file)
	if err != nil {
		return nil, nil, errors.Join(err, file.Close())
	}
	return &segment{File: file}, text, nil
}

// keepSynced takes what was written to the disk, so that no page waits for that.
func (f *folder) keepSynced(ctx context.Context, every time.Duration) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for ctx.Err() == nil {
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
		if err := f.sync(); err != nil {
			f.logger.ErrorContext(ctx, "xpd: events that wait may not survive a power cut", "error", err)
		}
	}
}

func (f *folder) sync() error {
	f.mu.Lock()
	var written []*segment
	for s, dirty := range f.held {
		if dirty {
			written, f.held[s] = append(written, s), false
		}
	}
	f.mu.Unlock()
	if len(written) == 0 {
		return nil
	}
	var failed error
	for _, s := range written {
		if err := s.Sync(); err != nil && !errors.Is(err, os.ErrClosed) { // it is done with meanwhile
			failed = err
		}
	}
	if dir, err := os.Open(f.dir); err == nil {
		_ = dir.Sync() // not every system can
		_ = dir.Close()
	}
	return failed
}

// close leaves the files in which something waits to the next Recorder.
func (f *folder) close() {
	err := f.sync()
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range slices.Collect(maps.Keys(f.held)) {
		if s.waiting == 0 {
			f.remove(s)
			continue
		}
		err = errors.Join(err, s.Close())
	}
	if err != nil {
		f.logger.Error("xpd: events that wait may not survive a power cut", "error", err)
	}
}
