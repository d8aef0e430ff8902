package agent

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

const readInterval = 500 * time.Millisecond

// diskReads is for how long the disk of the data has been dead. The zero value is ready.
type diskReads struct{ dead atomic.Int64 }

// watch measures for how long the disk of the data has been dead, until ctx ends. It
// asks for a block now and then, past the page cache and without touching the journal. If
// the answer takes long, and the disk has answered nobody else either, it is dead; if it
// has, it is busy, as it is at a checkpoint.
//
// Time is counted in looks: what the node sleeps through is none.
func (r *diskReads) watch(ctx context.Context, owner userfs.Owner, data string) {
	answers := make(chan uint64, 1)
	asked := false
	var disk, before uint64
	for {
		select {
		case <-ctx.Done():
			if asked {
				select { // nothing ends a read from a dead disk, not even our end
				case <-answers:
				case <-time.After(readInterval):
				}
			}
			return
		case disk = <-answers:
			asked = false
			r.dead.Store(0)
			continue
		case <-poll.Tick(readInterval):
		}
		now, counts := answered(disk)
		switch {
		case !asked:
			asked = true
			go func() { answers <- readBlock(owner, filepath.Join(data, "PG_VERSION")) }()
		case !counts || now != before:
			r.dead.Store(0)
		default:
			r.dead.Add(int64(readInterval))
		}
		before = now
	}
}

// deadFor returns for how long the disk of the data has been dead.
func (r *diskReads) deadFor() time.Duration {
	if d := time.Duration(r.dead.Load()); d > stallAfter {
		return d
	}
	return 0
}

// readBlock reads the beginning of a file from its disk, and returns which that is. An
// error is an answer, too.
func readBlock(owner userfs.Owner, path string) uint64 {
	f, err := owner.OpenFile(path, unix.O_RDONLY|unix.O_DIRECT|unix.O_NOATIME, 0)
	if err != nil {
		return device(path)
	}
	defer f.Close()
	block, err := unix.Mmap(-1, 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err == nil { // and aligned, as the disk wants it
		_, _ = unix.Pread(int(f.Fd()), block, 0)
		_ = unix.Munmap(block)
	}
	return device(path)
}

// answered returns how many requests a disk has answered since it is there. A filesystem
// that is on none, such as one in the network, counts nothing.
func answered(disk uint64) (uint64, bool) {
	b, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(disk), unix.Minor(disk)))
	if err != nil {
		return 0, false
	}
	var sum uint64
	fields := strings.Fields(string(b))
	for _, i := range []int{0, 4, 11, 15} { // reads, writes, discards, flushes
		if i < len(fields) {
			n, _ := strconv.ParseUint(fields[i], 10, 64) // the kernel writes numbers
			sum += n
		}
	}
	return sum, true
}
