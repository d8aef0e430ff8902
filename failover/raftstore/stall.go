package raftstore

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// stallBound is how long the disk may take to store entries before a leader falls
// silent. It is well above what a busy disk takes.
const stallBound = 2 * time.Second

// refusedRest is how long a node leaves elections to the others after its disk refused
// entries. They notice within three heartbeats that nobody leads.
const refusedRest = 5 * heartbeat

var (
	errStalled = errors.New("this node's Raft disk does not answer")
	errRefused = errors.New("this node's Raft disk refuses entries")
)

// disk knows how the log's disk does. Its times are nanoseconds after start.
type disk struct {
	start   time.Time
	since   atomic.Int64 // when the log began to wait for it, 0 while nothing waits
	refused atomic.Int64 // when it refused entries, 0 if it has stored any since

	lull lull // ends with what is stored
}

func newDisk() *disk { return &disk{start: time.Now()} }

// stalled reports whether entries have waited for too long. Such a leader decides
// nothing any more, but its heartbeats, which need no disk, would keep the others
// from electing one that can.
func (d *disk) stalled() bool { return d.past(&d.since, stallBound) }

// refuses reports whether the disk refused entries lately, as a full one does. A leader
// gives up then, but its election timer runs ahead of the others', which heard of it a moment
// before: it would win again and again, and decide nothing.
func (d *disk) refuses() bool { return d.refused.Load() > 0 && !d.past(&d.refused, refusedRest) }

func (d *disk) past(since *atomic.Int64, bound time.Duration) bool {
	at := since.Load()
	return at > 0 && time.Since(d.start)-time.Duration(at) >= bound
}

func (d *disk) now() int64 { return max(1, int64(time.Since(d.start))) }

// store runs f, which stores entries.
func (d *disk) store(f func() error) error {
	d.since.Store(d.now())
	defer d.since.Store(0)
	err := f()
	if err != nil {
		d.refused.Store(d.now())
		return fmt.Errorf("%w: %w", errRefused, err)
	}
	d.refused.Store(0)
	return nil
}

// watched is a log that tells its disk when it stores. Raft stores from one
// goroutine.
type watched struct {
	raft.LogStore
	disk *disk
}

// StoreLog implements raft.LogStore.
func (w watched) StoreLog(l *raft.Log) error {
	w.disk.lull.storing(l.Index)
	return w.disk.store(func() error { return w.LogStore.StoreLog(l) })
}

// StoreLogs implements raft.LogStore.
func (w watched) StoreLogs(l []*raft.Log) error {
	if len(l) > 0 {
		w.disk.lull.storing(l[len(l)-1].Index)
	}
	return w.disk.store(func() error { return w.LogStore.StoreLogs(l) })
}
