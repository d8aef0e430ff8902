package agent_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// fillDisk creates a file at path that uses all free space on its disk.
func fillDisk(t *testing.T, path string) {
	t.Helper()
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	size := int64(0)
	for chunk := int64(64 << 20); chunk >= 4096; {
		if err := unix.Fallocate(int(f.Fd()), 0, size, chunk); err == nil {
			size += chunk
		} else {
			chunk /= 2
		}
	}
}

// The node's only disk fills up. The agent's state file is on the same disk, so the agent must release its reserve file
// to complete a stop order.
func TestAgent_F30_writesRefused(t *testing.T) {
	t.Parallel()
	n := newNodesWith(t, 1, func(o *agent.Options) { mountSmallDisk(t, o.Dir) })[0]
	initCluster([]*node{n}, false)
	reserve, filler := filepath.Join(n.opts.Dir, "pg", "reserve"), filepath.Join(n.opts.Dir, "pg", "filler")
	reserved := func(pgcluster.Report) bool { _, err := os.Stat(reserve); return err == nil }
	n.awaitReport("reserve", reserved)

	fillDisk(t, filler)
	r := n.awaitReport("refusal", func(r pgcluster.Report) bool { return r.WriteRefused != nil })
	if no := r.WriteRefused; !no.Disk || !strings.Contains(no.Error, "No space left on device") || !reserved(r) {
		t.Errorf("refused: %+v, reserve is there: %t", no, reserved(r))
	}
	r = n.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 1)})
	if !r.PositionKnown || r.WriteRefused == nil || reserved(r) {
		t.Errorf("once stopped: %+v, reserve is there: %t", r, reserved(r))
	}
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(3, 1), Barrier: true, Open: true})
	n.awaitReport("writes", func(r pgcluster.Report) bool { return r.WriteRefused == nil })
	n.awaitReport("reserve", reserved)
}
