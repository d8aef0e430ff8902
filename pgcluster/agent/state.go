package agent

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/xpd-platform/xpd/internal/atomicfile"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/slots"
)

// savedState is the agent's durable state. Every change is on disk before the agent acts on it or reports it.
//
// An epoch is one term of a node as primary, and 0 means none. The barrier is the commit that a new primary must get
// acknowledged by its standbys before it admits clients. An order is a command from the cluster's controller, and its stamp
// (epoch, Raft term and Raft index) determines which of two orders is newer.
type savedState struct {
	Pledged   pgcluster.Stamp `json:"pledged"`    // the stamp of the newest accepted order; older orders are rejected
	Led       uint64          `json:"led"`        // the last epoch in which the node became primary
	Followed  uint64          `json:"followed"`   // the last epoch whose primary the node was configured to stream from
	Recruited uint64          `json:"recruited"`  // the epoch for which the node has stopped streaming and is not a primary
	Barrier   uint64          `json:"barrier"`    // the epoch whose barrier was acknowledged
	BarrierAt pgcluster.LSN   `json:"barrier_at"` // a position within that barrier commit
	Open      uint64          `json:"open"`       // the epoch in which ordinary clients can write
	Restarted uint64          `json:"restarted"`  // the number of the last completed restart order
	Cloned    uint64          `json:"cloned"`     // the number of the last requested clone that was completed or cancelled
	Promoting bool            `json:"promoting"`  // pg_promote was called, and the promotion has not been seen to finish

	Generation pgcluster.Generation `json:"generation,omitzero"` // the major upgrade or rollback that produced the data; see switchGeneration
	Changing   switchStep           `json:"changing,omitempty"`  // the next step of an unfinished switch to Generation
	Prepared   uint64               `json:"prepared,omitempty"`  // the last upgrade or rollback for which the node ran a step
	Ready      uint64               `json:"ready,omitempty"`     // the upgrade or rollback for which the node has built complete data

	Released pgcluster.NodeID          `json:"released,omitempty"` // the primary at the time when the cluster was released
	Release  pgcluster.ReleaseProgress `json:"release,omitzero"`

	pgconf.Saved

	// The value that Copies points to is replaced, never modified.
	Copies *slots.Copies `json:"copies,omitempty"` // the copies of the primary's logical slots
}

// stateFile stores a savedState in agent.json. Each change appends a line of JSON, and the last line is the current
// state. Replacing the file on each change would make every order wait several times longer for the disk. A stateFile
// is safe for concurrent use.
type stateFile struct {
	path   string
	onSave func() // called after each save

	writing sync.Mutex // serializes updates; separate from mu, so that a slow disk does not block get
	file    *os.File   // open for appending; nil until the file has been rewritten once
	size    int        // the file's size in bytes
	mu      sync.Mutex
	cur     savedState
}

// maxStateBytes is the size above which the state file is rewritten with a single line.
const maxStateBytes = 1 << 20

// loadState reads the state file at path. If the file does not exist, the state is that of a new node.
func loadState(path string) (*stateFile, error) {
	f := &stateFile{path: path}
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		f.cur.Settings = pgconf.Detached()
		return f, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read agent state: %w", err)
	}
	if f.cur, err = parseState(b); err != nil {
		return nil, fmt.Errorf("read agent state %s: %w", path, err)
	}
	return f, nil
}

// parseState returns the state in the last line. Only the last line may be torn, by a crash or a power failure during
// the write. In that case, the previous line applies.
func parseState(b []byte) (savedState, error) {
	var last savedState
	if json.Unmarshal(b, &last) == nil {
		return last, nil // a single line, or a file from an older release that rewrote it on every change
	}
	lines := bytes.Split(bytes.TrimRight(b, "\n"), []byte("\n"))
	for i, line := range lines {
		var s savedState
		if err := json.Unmarshal(line, &s); err == nil {
			last = s
		} else if i == 0 || i < len(lines)-1 {
			return savedState{}, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	return last, nil
}

func (f *stateFile) get() savedState {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.cur
}

// update makes a change durable and returns the new state. If change returns an error, update saves nothing and returns
// that error. Even a change to only a stamp's index is written: if the agent acted on a stamp and forgot it in a power
// failure, it would accept an older order from the same leader.
func (f *stateFile) update(change func(*savedState) error) (savedState, error) {
	f.writing.Lock()
	defer f.writing.Unlock()
	old := f.get()
	next := old
	if err := change(&next); err != nil {
		return old, err
	}
	if next == old {
		return old, nil
	}
	b, err := json.Marshal(next)
	if err == nil {
		err = f.write(append(b, '\n'))
	}
	if err != nil {
		return old, fmt.Errorf("save agent state: %w", err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cur = next
	return next, nil
}

// write appends line durably. After a failed append, or when the file is too large, it replaces the file with one that
// contains only line, which also discards a torn line.
func (f *stateFile) write(line []byte) error {
	if f.file != nil && f.size+len(line) <= maxStateBytes {
		_, err := f.file.Write(line)
		if err == nil {
			err = unix.Fdatasync(int(f.file.Fd()))
		}
		if err == nil {
			f.size += len(line)
			return nil
		}
	}
	f.close()
	if err := atomicfile.Replace(f.path, line, 0o600); err != nil {
		return err
	}
	var err error
	f.file, err = os.OpenFile(f.path, os.O_WRONLY|os.O_APPEND, 0)
	f.size = len(line)
	return err
}

// close closes the file. The next update reopens it.
func (f *stateFile) close() {
	if f.file != nil {
		f.file.Close() //nolint:gosec // all writes have been synced
		f.file = nil
	}
}

// save makes a change durable, and then publishes it through onSave.
func (f *stateFile) save(change func(*savedState)) (savedState, error) {
	st, err := f.update(func(s *savedState) error {
		change(s)
		return nil
	})
	if err == nil {
		f.onSave()
	}
	return st, err
}
