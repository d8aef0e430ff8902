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

const readInterval = 500 * time.Millisecond // between test reads from the data disk

// diskReads tracks how long the data disk has been unresponsive. The zero value is ready to use.
type diskReads struct{ stalled atomic.Int64 }

// watch measures how long the data disk has been unresponsive, until ctx ends. It periodically reads a block, bypassing
// the page cache and the journal. A slow read counts only if the disk has completed no other requests either. Otherwise
// the disk is just busy, for example during a checkpoint.
//
// The time is counted in polling intervals, so time during which the host was suspended does not count.
func (r *diskReads) watch(ctx context.Context, owner userfs.Owner, data string) {
	results := make(chan uint64, 1)
	pending := false
	var disk, before uint64 // the ID of the data disk's device, and its count of completed requests at the previous poll
	for {
		select {
		case <-ctx.Done():
			if pending {
				select { // a read from a dead disk cannot be interrupted, so wait only briefly
				case <-results:
				case <-time.After(readInterval):
				}
			}
			return
		case disk = <-results:
			pending = false
			r.stalled.Store(0)
			continue
		case <-poll.PaceOf(ctx).Tick(readInterval):
		}
		now, hasCounters := completedRequests(disk)
		switch {
		case !pending:
			pending = true
			go func() { results <- readBlock(owner, filepath.Join(data, "PG_VERSION")) }()
		case !hasCounters || now != before:
			r.stalled.Store(0)
		default:
			r.stalled.Add(int64(readInterval))
		}
		before = now
	}
}

// stalledFor returns how long the data disk has been unresponsive, or 0 if that time does not exceed stallAfter.
func (r *diskReads) stalledFor() time.Duration {
	if d := time.Duration(r.stalled.Load()); d > stallAfter {
		return d
	}
	return 0
}

// readBlock reads the first block of a file with direct I/O, and returns the file's device ID. Errors are ignored,
// because an error is also a response from the disk.
func readBlock(owner userfs.Owner, path string) uint64 {
	f, err := owner.OpenFile(path, unix.O_RDONLY|unix.O_DIRECT|unix.O_NOATIME, 0)
	if err != nil {
		return deviceOf(path)
	}
	defer f.Close()
	block, err := unix.Mmap(-1, 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err == nil { // mmap provides the alignment that direct I/O needs
		_, _ = unix.Pread(int(f.Fd()), block, 0)
		_ = unix.Munmap(block)
	}
	return deviceOf(path)
}

// completedRequests returns the total number of requests that a block device has completed. It returns false for a
// filesystem without a block device, such as a network filesystem.
func completedRequests(disk uint64) (uint64, bool) {
	b, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(disk), unix.Minor(disk)))
	if err != nil {
		return 0, false
	}
	var sum uint64
	fields := strings.Fields(string(b))
	for _, i := range []int{0, 4, 11, 15} { // reads, writes, discards, flushes
		if i < len(fields) {
			n, _ := strconv.ParseUint(fields[i], 10, 64) // the kernel writes valid numbers
			sum += n
		}
	}
	return sum, true
}
