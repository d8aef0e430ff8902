package client

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

const (
	maxSegmentBytes = 4 << 20 // keeps the number of open files small during a long outage
	// A segment that is already being sent is closed at this size, which limits the entries that are sent again after a crash.
	activeSegmentBytes = 128 << 10
	minSegments        = 8           // per full spool, so that sending frees disk space gradually
	spareFiles         = kindCount   // one for each kind of entry
	lineOverhead       = 10          // the bytes of a line apart from the JSON, at most
	writeRetryDelay    = time.Second // after a failed write, entries go to memory for this long
)

// spool stores a Recorder's entries on disk in append-only segment files. A file is removed once all of its entries
// have been delivered or dropped. The spool does not record which entries are finished, because sending an entry twice
// is harmless. Each kind of entry has its own files, so that a blocked kind keeps no other entries on disk.
//
// A process locks each of its files, so any process may adopt and send an unlocked file.
type spool struct {
	dir        string
	maxBytes   int64
	log        limitedLog
	syncWanted chan struct{} // signals that nextSync has a waiter
	spares     chan *os.File // empty files for new segments

	mu         sync.Mutex
	segments   map[*segment]bool   // the open segments; true if written since the last sync
	current    map[string]*segment // by kind, the segment that receives new entries
	newestName string              // the file name of the segment that was started last
	bytes      int64               // the size of all segments
	dirChanged bool                // a file was created since the last sync
	nextSync   *syncRound
	retryAt    time.Time // when to write again after a failure; zero if the last write succeeded
	syncFailed bool
}

// openSpool creates dir if necessary, and returns an error if files cannot be created there.
func openSpool(dir string, maxBytes int64, log limitedLog) (*spool, error) {
	dir, err := filepath.Abs(dir) // the process may change its working directory
	if err != nil {
		return nil, err
	}
	file, err := createQueueFile(dir)
	if err != nil {
		return nil, err
	}
	deleteFile(file)
	return &spool{
		dir: dir, maxBytes: maxBytes, log: log, syncWanted: make(chan struct{}, 1), nextSync: newSyncRound(),
		spares: make(chan *os.File, spareFiles), segments: map[*segment]bool{}, current: map[string]*segment{},
	}, nil
}

// status returns the size of the files, and whether the latest write or sync has failed.
func (f *spool) status() (size int64, failing bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.bytes, f.syncFailed || !f.retryAt.IsZero()
}

// fits reports whether an entry of the given size stays within the disk limit.
func (f *spool) fits(size int) bool {
	used, _ := f.status()
	return used+int64(size)+lineOverhead <= f.maxBytes
}

// write appends an entry, and returns its segment and offset. If writing fails, it logs the error and returns nil, because
// the entry can still be sent from memory.
func (f *spool) write(kind string, text []byte) (*segment, int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.retryAt.IsZero() && time.Now().Before(f.retryAt) {
		return nil, 0
	}
	s, err := f.currentSegment(kind)
	line := append(append(append(append(make([]byte, 0, len(text)+lineOverhead), kind...), ' '), text...), '\n')
	if err == nil {
		_, err = s.file.Write(line)
	}
	if err != nil {
		f.retryAt = time.Now().Add(writeRetryDelay)
		delete(f.current, kind) // never append after a partial line
		if s != nil && s.pending == 0 {
			f.forget(s)
			deleteFile(s.file)
		}
		if f.log.allows("write") {
			f.log.logger.Error("xpd: could not write to the spool directory, so events are queued in memory only; check its permissions and disk space",
				"error", err)
		}
		return nil, 0
	}
	offset := s.size
	s.size, s.pending, f.segments[s] = s.size+int64(len(line)), s.pending+1, true
	f.bytes, f.retryAt = f.bytes+int64(len(line)), time.Time{}
	return s, offset
}

// currentSegment returns the segment for a new entry, which it creates if necessary. The caller must hold f.mu.
func (f *spool) currentSegment(kind string) (*segment, error) {
	if s := f.current[kind]; s != nil && s.size < min(maxSegmentBytes, f.maxBytes/minSegments) {
		return s, nil
	}
	file, err := f.takeFile()
	if err != nil {
		return nil, err
	}
	s := &segment{file: file}
	f.current[kind], f.segments[s], f.dirChanged, f.newestName = s, false, true, file.Name()
	return s, nil
}

// takeFile returns an empty file whose name sorts after the earlier segments, because the next Recorder sends the files
// in that order. The caller must hold f.mu.
func (f *spool) takeFile() (*os.File, error) {
	for {
		select {
		case file := <-f.spares:
			if file.Name() > f.newestName {
				return file, nil
			}
			deleteFile(file)
		default:
			return createQueueFile(f.dir)
		}
	}
}

// createSpares creates files in advance until ctx ends. Creating a file on a busy disk can take tens of milliseconds, which
// would delay Record and local evaluation.
func (f *spool) createSpares(ctx context.Context) {
	for ctx.Err() == nil {
		file, err := createQueueFile(f.dir)
		if err != nil { // write reports the error when it needs a file
			sleep(ctx, writeRetryDelay)
			continue
		}
		select {
		case f.spares <- file:
		case <-ctx.Done():
			deleteFile(file)
		}
	}
}

// release marks n entries of s as finished. It returns true after the last entry, and the caller must then delete s.
func (f *spool) release(s *segment, n int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if s.pending -= n; s.pending == 0 {
		f.forget(s)
	} else if s.size >= activeSegmentBytes {
		f.seal(s)
	}
	return s.pending == 0
}

// seal stops appending to s. The caller must hold f.mu.
func (f *spool) seal(s *segment) {
	maps.DeleteFunc(f.current, func(_ string, current *segment) bool { return current == s })
}

// forget removes s from the spool, but leaves its file open. The caller must hold f.mu.
func (f *spool) forget(s *segment) {
	f.seal(s)
	delete(f.segments, s)
	f.bytes -= s.size
}

// orphan is a file of an exited Recorder, with the number of its entries by kind.
type orphan struct {
	file   *segment
	counts map[string]int
}

// adoptOrphans takes over the files that no process has locked, oldest first.
func (f *spool) adoptOrphans() []orphan {
	files, failure := os.ReadDir(f.dir)
	if errors.Is(failure, fs.ErrNotExist) { // the next write creates the directory again
		return nil
	}
	own := map[string]bool{}
	f.mu.Lock()
	for s := range f.segments {
		own[filepath.Base(s.file.Name())] = true
	}
	f.mu.Unlock()
	var found []orphan
	for _, file := range files {
		if !strings.HasSuffix(file.Name(), segmentSuffix) || own[file.Name()] {
			continue
		}
		o, err := f.adopt(filepath.Join(f.dir, file.Name()))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			failure = err
		}
		if o.file != nil {
			found = append(found, o)
		}
	}
	if failure != nil && f.log.allows("adopt") {
		f.log.logger.Error("xpd: could not read the queue files that other processes left in the spool directory", "error", failure)
	}
	return found
}

// adopt locks a file and counts its entries. It returns no file if another Recorder owns the file, or if the file has no
// entries.
func (f *spool) adopt(path string) (orphan, error) {
	file, err := claimQueueFile(path)
	if file == nil {
		return orphan{}, err
	}
	s, counts, incomplete := &segment{file: file}, map[string]int{}, 0
	for l, err := range s.lines(0) {
		if err != nil {
			return orphan{}, errors.Join(err, file.Close())
		}
		if s.size = l.end; l.kind == "" {
			incomplete++
			continue
		}
		counts[l.kind]++
		s.pending++
	}
	if incomplete > 0 {
		f.log.logger.Warn("xpd: skipping incomplete lines in a queue file", "file", path, "lines", incomplete)
	}
	if s.pending == 0 {
		s.delete()
		return orphan{}, nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.segments[s], f.bytes, f.dirChanged = true, f.bytes+s.size, true // the owner may have died before its next sync
	return orphan{s, counts}, nil
}

// close closes all files. The files with entries remain for the next Recorder.
func (f *spool) close() {
	for len(f.spares) > 0 {
		deleteFile(<-f.spares)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for s := range f.segments {
		_ = s.file.Close() // the last sync has reported any error
		f.forget(s)
	}
}
