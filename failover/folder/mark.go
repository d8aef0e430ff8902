// Package folder makes sure that a node runs with its own data. A file in the node's
// folder says whose it is, of which cluster, and which of the folders it is that the node
// has had; the cluster remembers the last one. A folder that does not fit votes for nobody
// and takes no orders.
//
// Its names are for xpd's own use and may change: see docs/compatibility.md.
package folder

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/xpd-platform/xpd/internal/atomicfile"
	"github.com/xpd-platform/xpd/pgcluster"
)

const markFile = "identity.json"

// mark is what the file says.
type mark struct {
	Node pgcluster.NodeID `json:"node"`
	ID   string           `json:"folder"`        // no other folder has it
	New  bool             `json:"new,omitempty"` // the cluster does not know it yet
	// Cluster is PostgreSQL's system id, and Since the Raft index by which the cluster
	// knew the folder.
	Cluster string `json:"cluster,omitempty"`
	Since   uint64 `json:"since,omitempty"`
}

// readMark returns the mark of dir, and makes one where there is none: of a folder that
// is in use, by an xpd that wrote no marks, nobody is asked whether it is the right one.
func readMark(dir string, node pgcluster.NodeID) (mark, error) {
	path := filepath.Join(dir, markFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		m := mark{Node: node, ID: newID(), New: !inUse(dir)}
		if err := m.write(dir); err != nil {
			if m.New || !errors.Is(err, syscall.ENOSPC) {
				return mark{}, err
			}
			m.ID = "" // it gets its name when there is room: a node that serves goes on
		}
		return m, nil
	}
	if err != nil {
		return mark{}, fmt.Errorf("read whose folder this is: %w", err)
	}
	var m mark
	if err := json.Unmarshal(b, &m); err != nil || m.ID == "" {
		return mark{}, fmt.Errorf("%s does not say whose folder this is (%w): delete it if %s is the folder of %s", path, err, dir, node)
	}
	if m.Node != node {
		return mark{}, fmt.Errorf("%s is the folder of node %s, and this is %s: start it with the folder of %s (--dir), or as %s (--node)",
			dir, m.Node, node, node, m.Node)
	}
	return m, nil
}

// inUse reports whether an xpd has run in dir.
func inUse(dir string) bool {
	for _, name := range []string{"agent.json", filepath.Join("raft", "raft.db")} {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			return true
		}
	}
	return false
}

func newID() string {
	b := make([]byte, 6)
	_, _ = rand.Read(b) // never fails
	return hex.EncodeToString(b)
}

// write makes m durable, whole or not at all.
func (m mark) write(dir string) error {
	b, err := json.Marshal(m)
	if err == nil {
		err = atomicfile.Replace(filepath.Join(dir, markFile), append(b, '\n'), 0o600)
	}
	if err != nil {
		return fmt.Errorf("write whose folder this is: %w", err)
	}
	return nil
}
