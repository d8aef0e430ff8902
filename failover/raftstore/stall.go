package raftstore

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// diskStallTimeout is how long a log write may take before the leader stops sending heartbeats. It is well above the
// latency of a busy disk.
const diskStallTimeout = 2 * time.Second

// electionHoldoff is how long a node does not stand for election after a failed log write. The other nodes notice the
// missing leader within three heartbeats.
const electionHoldoff = 5 * heartbeat

var (
	errStalled  = errors.New("the disk of this node's Raft log does not respond")
	errLogWrite = errors.New("cannot write to this node's Raft log")
)

// diskMonitor tracks the health of the Raft log's disk. Its times are nanoseconds since start.
type diskMonitor struct {
	start        time.Time
	writeStarted atomic.Int64 // When the current write started, or 0 if no write is running.
	failedAt     atomic.Int64 // When a write last failed, or 0 if a write has succeeded since.

	throttle idleThrottle // Delays redundant AppendEntries requests until the next log write.
}

func newDiskMonitor() *diskMonitor { return &diskMonitor{start: time.Now()} }

// isStalled reports whether a write has run for longer than diskStallTimeout. A leader in that state cannot commit, but
// its heartbeats need no disk and would prevent the election of another leader.
func (d *diskMonitor) isStalled() bool { return d.hasElapsed(&d.writeStarted, diskStallTimeout) }

// recentlyFailed reports whether a write has failed within electionHoldoff, as on a full disk. The leader then steps
// down, but its election timer is ahead of the followers' timers. Without the holdoff, it would win every election and
// never commit.
func (d *diskMonitor) recentlyFailed() bool {
	return d.failedAt.Load() > 0 && !d.hasElapsed(&d.failedAt, electionHoldoff)
}

// hasElapsed reports whether the time in since is set and lies at least bound in the past.
func (d *diskMonitor) hasElapsed(since *atomic.Int64, bound time.Duration) bool {
	at := since.Load()
	return at > 0 && time.Since(d.start)-time.Duration(at) >= bound
}

// now returns the nanoseconds since d.start. The result is at least 1, because 0 means that a time is not set.
func (d *diskMonitor) now() int64 { return max(1, int64(time.Since(d.start))) }

// trackWrite runs f, which writes log entries, and records its start and its result.
func (d *diskMonitor) trackWrite(f func() error) error {
	d.writeStarted.Store(d.now())
	defer d.writeStarted.Store(0)
	err := f()
	if err != nil {
		d.failedAt.Store(d.now())
		return fmt.Errorf("%w: %w", errLogWrite, err)
	}
	d.failedAt.Store(0)
	return nil
}

// monitoredLog is a log store that reports its writes to a diskMonitor. Raft writes from a single goroutine.
type monitoredLog struct {
	raft.LogStore
	disk *diskMonitor
}

// StoreLog implements raft.LogStore.
func (w monitoredLog) StoreLog(l *raft.Log) error {
	w.disk.throttle.beforeStore(l.Index)
	return w.disk.trackWrite(func() error { return w.LogStore.StoreLog(l) })
}

// StoreLogs implements raft.LogStore.
func (w monitoredLog) StoreLogs(l []*raft.Log) error {
	if len(l) > 0 {
		w.disk.throttle.beforeStore(l[len(l)-1].Index)
	}
	return w.disk.trackWrite(func() error { return w.LogStore.StoreLogs(l) })
}
