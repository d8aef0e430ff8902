package erasure

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/xpd-platform/xpd/internal/atomicfile"
)

// File is the ledger in a node's directory. Its methods are safe for concurrent use.
type File struct {
	dir string

	// The node's reports read latest, and must not wait for the disk.
	latest  atomic.Int64
	version atomic.Uint64 // increases whenever the ledger grows

	mu      sync.Mutex
	ledger  Ledger
	unsaved Ledger // the part of the ledger that is only in memory
	loaded  bool
}

// NewFile returns the ledger of a node's directory, without accessing the disk.
func NewFile(dir string) *File { return &File{dir: dir} }

// Merge reads the file if necessary, and durably appends the erasures that the file lacks. After an error, the erasures stay in
// memory, and the next call tries again.
func (f *File) Merge(l Ledger) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	err := f.load()
	added := l.Without(f.ledger)
	f.remember(added)
	f.unsaved.Merge(added)
	if err != nil || f.unsaved.IsEmpty() {
		return err
	}
	return f.appendUnsaved()
}

func (f *File) load() error {
	if f.loaded {
		return nil
	}
	text, err := os.ReadFile(filepath.Join(f.dir, FileName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f.remember(Decode(text))
	f.loaded = true
	return nil
}

func (f *File) remember(l Ledger) {
	if !l.IsEmpty() {
		f.ledger.Merge(l)
		f.latest.Store(max(f.latest.Load(), l.latest()))
		f.version.Add(1)
	}
}

func (f *File) appendUnsaved() error {
	file, err := os.OpenFile(filepath.Join(f.dir, FileName), os.O_WRONLY|os.O_APPEND|os.O_CREATE|syscall.O_NOFOLLOW, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(f.unsaved.Encode())
	if err = errors.Join(err, file.Sync(), file.Close(), atomicfile.SyncDir(f.dir)); err == nil {
		f.unsaved = Ledger{}
	}
	return err
}

// snapshot returns a copy of the ledger.
func (f *File) snapshot() Ledger {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.ledger.Without(Ledger{})
}
