package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"time"
)

// syncRound is one sync of a spool. All callers that arrive before the round starts share it (group commit).
type syncRound struct {
	done chan struct{}
	err  error // valid once done is closed
}

func newSyncRound() *syncRound { return &syncRound{done: make(chan struct{})} }

// requestSync returns a round that covers all entries written so far, and has it start as soon as possible.
func (f *spool) requestSync() *syncRound {
	f.mu.Lock()
	defer f.mu.Unlock()
	signal(f.syncWanted)
	return f.nextSync
}

// runSyncs syncs the files on request and at each interval, until ctx ends. Callers of Record never wait for fsync.
func (f *spool) runSyncs(ctx context.Context, interval time.Duration) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			f.sync(true)
		case <-f.syncWanted:
			f.sync(false)
		case <-ctx.Done():
			return
		}
	}
}

// sync completes the next round: it makes the files durable that were written since the last sync. With checkAll, it also
// checks that the other files still exist. Only one goroutine at a time may call sync.
func (f *spool) sync(checkAll bool) {
	f.mu.Lock()
	round, written := f.nextSync, maps.Clone(f.segments)
	f.nextSync = newSyncRound()
	for s := range f.segments {
		f.segments[s] = false
	}
	dirChanged := f.dirChanged
	f.dirChanged = false
	f.mu.Unlock()
	for s, dirty := range written {
		if !s.damaged && (!dirty && !checkAll || checkFile(s.file, dirty) == nil) {
			continue
		}
		dirChanged = true
		if err := f.rewrite(s); err != nil {
			round.err = fmt.Errorf("client: sync the queue files: %w", err)
		}
	}
	if dirChanged {
		syncDirectory(f.dir)
	}
	f.mu.Lock()
	f.syncFailed = round.err != nil
	f.mu.Unlock()
	if round.err != nil && f.log.allows("sync") {
		f.log.logger.Error("xpd: could not save the queue files, so queued events are lost if the process exits; "+
			"check the spool directory's permissions and disk space", "error", round.err)
	}
	close(round.done)
}

// checkFile returns an error if file was deleted, or if file is dirty and fsync fails. A closed file is already finished.
func checkFile(file *os.File, dirty bool) error {
	if dirty {
		if err := file.Sync(); err != nil && !errors.Is(err, fs.ErrClosed) {
			return err
		}
	}
	_, err := os.Stat(file.Name())
	return err
}

// rewrite copies a segment whose file was deleted or could not be synced to a new, synced file. Repeating a failed fsync
// would not help, because the kernel may report success without writing the data.
func (f *spool) rewrite(s *segment) error {
	f.mu.Lock()
	_, isOpen := f.segments[s]
	s.damaged = true
	f.seal(s)
	size := s.size
	f.mu.Unlock()
	if !isOpen {
		return nil
	}
	file, err := createQueueFile(f.dir)
	if err != nil {
		return err
	}
	if _, err = io.Copy(file, io.NewSectionReader(s.file, 0, size)); err == nil {
		err = file.Sync()
	}
	s.inUse.Lock()
	f.mu.Lock()
	if _, isOpen = f.segments[s]; !isOpen { // the entries were sent meanwhile
		err = nil
	} else if err == nil {
		s.file, file, s.damaged = file, s.file, false
	}
	f.mu.Unlock()
	s.inUse.Unlock()
	deleteFile(file)
	if isOpen && err == nil && f.log.allows("rewrite") {
		f.log.logger.Warn("xpd: a queue file was deleted or could not be synced, and was written again", "directory", f.dir)
	}
	return err
}
