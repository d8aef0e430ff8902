package nodecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/xpd-platform/xpd/internal/tcpport"
	"github.com/xpd-platform/xpd/pgcluster"
)

// checkSecretFile logs a warning if the secret file is world-readable.
func (c *Run) checkSecretFile(ctx context.Context, log *slog.Logger) {
	info, err := os.Stat(c.SecretFile)
	if err == nil && info.Mode().Perm()&0o007 != 0 {
		log.WarnContext(ctx, "--secret-file is world-readable, and anyone who has the secret controls the cluster: run chmod 600 on the file", "file", c.SecretFile)
	}
}

// checkPort returns an error on a node's first start if its PostgreSQL port is in use. On later starts, the node's own
// PostgreSQL may already be listening there.
func (c *Run) checkPort(ctx context.Context, node pgcluster.NodeID, members []pgcluster.Member) error {
	i := slices.IndexFunc(members, func(m pgcluster.Member) bool { return m.ID == node })
	if i < 0 || members[i].Witness || c.Adopt != "" || c.PGData != "" {
		return nil
	}
	if _, err := os.Stat(filepath.Join(c.Dir, "pg")); err == nil {
		return nil
	}
	if !errors.Is(tcpport.Probe(ctx, members[i].PGAddr()), syscall.EADDRINUSE) {
		return nil // PostgreSQL reports any other error when it starts.
	}
	return fmt.Errorf("--cluster: the address %s for the PostgreSQL of node %s is already in use: stop the process that listens there, "+
		"adopt its data with --adopt, or choose another port with %s=HOST:HTTP:RAFT:POSTGRES", members[i].PGAddr(), node, node)
}

// CheckUnfinishedRestore keeps a node from creating an empty cluster in a directory that was meant for a restored cluster.
// The signs are the temporary data of an interrupted xpd restore, and a recovery bundle among a single node's credentials.
func (c *Run) CheckUnfinishedRestore() error {
	exists := func(path string) bool { _, err := os.Lstat(path); return err == nil }
	data := cmp.Or(c.Adopt, c.PGData, filepath.Join(c.Dir, "pg", "data"))
	if exists(filepath.Join(c.Dir, "raft")) || exists(filepath.Join(data, "PG_VERSION")) {
		return nil
	}
	signs := []string{data + ".rescue"}
	if c.SingleNode {
		signs = append(signs, filepath.Join(c.Dir, "credentials", "backups.json"))
	}
	if i := slices.IndexFunc(signs, exists); i >= 0 {
		return fmt.Errorf("the restore into %s has not finished: run xpd restore again, or delete %s to start without the restored data", c.Dir, signs[i])
	}
	return nil
}
