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

// saved is what the agent must not forget. Every change is durable before the
// agent acts on it or tells anybody.
type saved struct {
	Pledged   pgcluster.Stamp `json:"pledged"`
	Led       uint64          `json:"led"`
	Followed  uint64          `json:"followed"`
	Recruited uint64          `json:"recruited"`
	Barrier   uint64          `json:"barrier"`
	BarrierAt pgcluster.LSN   `json:"barrier_at"`
	Open      uint64          `json:"open"`
	Restarted uint64          `json:"restarted"` // last restart order that was carried out
	Cloned    uint64          `json:"cloned"`    // last clone that was asked for, and made or taken back
	Promoting bool            `json:"promoting"` // pg_promote was asked for and has not been seen to end

	Generation pgcluster.Generation `json:"generation,omitzero"` // of the data; see changeOver
	Changing   changeStep           `json:"changing,omitempty"`  // how far the change to them is
	Prepared   uint64               `json:"prepared,omitempty"`  // the last upgrade or undoing that the node has worked for
	Ready      uint64               `json:"ready,omitempty"`     // the one for which it has whole data

	pgconf.Saved

	// What it points to never changes; it is replaced.
	Copies *slots.Copies `json:"copies,omitempty"` // of the primary's logical slots
}

// stateFile keeps saved in agent.json, where each change adds a line of JSON and the last
// one counts: a new file for each would have every order wait for the disk several times
// as long. It is safe for concurrent use.
type stateFile struct {
	path   string
	onSave func() // called after each save

	writing sync.Mutex // one update at a time; a slow disk must not hold up get
	lines   *os.File   // to append to; nil until the file was written anew
	size    int        // of lines
	mu      sync.Mutex
	cur     saved
}

// maxState bounds the file: past it, it begins anew.
const maxState = 1 << 20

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

// parseState returns what the last line says. Only that one may be torn, by the end of
// the process or the power while it was written: then the one before it counts.
func parseState(b []byte) (saved, error) {
	var last saved
	if json.Unmarshal(b, &last) == nil {
		return last, nil // one change, or the file of an xpd that wrote it anew each time
	}
	lines := bytes.Split(bytes.TrimRight(b, "\n"), []byte("\n"))
	for i, line := range lines {
		var s saved
		if err := json.Unmarshal(line, &s); err == nil {
			last = s
		} else if i == 0 || i < len(lines)-1 {
			return saved{}, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	return last, nil
}

func (f *stateFile) get() saved {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.cur
}

// update makes a change durable and returns the new state. The change may be
// refused by returning an error, which update returns as it is. Even a change of
// nothing but the index of a stamp is written: a stamp that was acted on and then
// forgotten would let an older order of the same leader in after a power cut.
func (f *stateFile) update(change func(*saved) error) (saved, error) {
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

// write makes line the last one, durably. After a failure, or when the file has grown
// long, line begins a new file, without what may be torn.
func (f *stateFile) write(line []byte) error {
	if f.lines != nil && f.size+len(line) <= maxState {
		_, err := f.lines.Write(line)
		if err == nil {
			err = unix.Fdatasync(int(f.lines.Fd()))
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
	f.lines, err = os.OpenFile(f.path, os.O_WRONLY|os.O_APPEND, 0)
	f.size = len(line)
	return err
}

// close frees the file, which the next update opens anew.
func (f *stateFile) close() {
	if f.lines != nil {
		f.lines.Close() //nolint:gosec // what counts was synced
		f.lines = nil
	}
}

// save makes a change durable, then has it reported.
func (f *stateFile) save(change func(*saved)) (saved, error) {
	st, err := f.update(func(s *saved) error {
		change(s)
		return nil
	})
	if err == nil {
		f.onSave()
	}
	return st, err
}
