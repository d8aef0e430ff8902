// Package folder ensures that a node runs with its own node directory (--dir). An identity file in the directory
// records the node, the cluster and a unique directory ID, and the cluster records each node's latest directory ID. A
// node with the wrong directory neither votes in Raft nor accepts orders from the Raft leader.
//
// The package's API is internal to xpd and may change: see docs/reference/compatibility.md.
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

const identityFile = "identity.json"

// identity is the content of the identity file.
type identity struct {
	Node pgcluster.NodeID `json:"node"`
	ID   string           `json:"folder"`        // Unique to this directory.
	New  bool             `json:"new,omitempty"` // True until the cluster has recorded the directory.
	// Cluster is PostgreSQL's system ID. Since is the Raft index at which the cluster had recorded the directory.
	Cluster string `json:"cluster,omitempty"`
	Since   uint64 `json:"since,omitempty"`
}

// readIdentity reads the identity file of dir, and creates the file if it is missing. A directory that an older xpd
// used without an identity file does not count as new.
func readIdentity(dir string, node pgcluster.NodeID) (identity, error) {
	path := filepath.Join(dir, identityFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		id := identity{Node: node, ID: newID(), New: !inUse(dir)}
		if err := id.write(dir); err != nil {
			if id.New || !errors.Is(err, syscall.ENOSPC) {
				return identity{}, err
			}
			id.ID = "" // The disk is full. Keep an existing node running, and assign an ID once there is space.
		}
		return id, nil
	}
	if err != nil {
		return identity{}, fmt.Errorf("read the identity file of the node directory: %w", err)
	}
	var id identity
	if err = json.Unmarshal(b, &id); err == nil && id.ID == "" {
		err = errors.New("the directory ID is missing")
	}
	if err != nil {
		return identity{}, fmt.Errorf("identity file %s is invalid (%w): delete the file if directory %s belongs to node %s", path, err, dir, node)
	}
	if id.Node != node {
		return identity{}, fmt.Errorf("directory %s belongs to node %s, but this node is %s: start xpd with the directory of %s (--dir), or as %s (--node)",
			dir, id.Node, node, node, id.Node)
	}
	return id, nil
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

// write stores id durably and atomically.
func (id identity) write(dir string) error {
	b, err := json.Marshal(id)
	if err == nil {
		err = atomicfile.Replace(filepath.Join(dir, identityFile), append(b, '\n'), 0o600)
	}
	if err != nil {
		return fmt.Errorf("cannot write the identity file of the node directory: %w", err)
	}
	return nil
}
